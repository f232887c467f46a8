#include "cmd/partc-backup/backup/ranges/range_reader.h"

#include "cmd/partc-backup/backup/files.h"
#include "lib/common/base/printable.h"

namespace cantle::backup {

base::Result<RangeReader> RangeReader::open(storage::Storage& folder, const Manifest& manifest, size_t index) {
  const auto& range = manifest.ranges[index];
  storage::Names names;
  for (const auto& file : range.files) names.push_back(range_file_name(file));
  TRY(folder.prefetch(names));
  std::vector<DataReader> files;
  for (size_t i = 0; i < names.size(); i++) {
    const auto file = folder.get(names[i]);
    if (!file) return base::fail(is_damage(file.error()) ? base::Code::corrupt : file.error().code, file.error().text);
    files.emplace_back(folder.path_of(names[i]), file->read, range.files[i].data);
  }
  RangeReader reader;
  reader.folder_ = &folder;
  reader.keys_ = {range.begin, range_end(manifest, index)};
  reader.expected_ = range.records;
  TRY_ASSIGN(reader.chain_, ChainReader::open(std::move(files)));
  TRY(reader.skip_other_keys());
  return reader;
}

base::Status RangeReader::next() {
  found_++;
  TRY(chain_.next());
  return skip_other_keys();
}

// A file that is older than the range can hold keys on either side of it.
base::Status RangeReader::skip_other_keys() {
  while (const auto* current = chain_.record()) {
    if (++steps_ % 16 == 0) TRY(folder_->tick());
    if (keys_.contains(current->key)) return base::ok();
    TRY(chain_.next());
  }
  if (found_ == expected_) return base::ok();
  return base::fail(base::Code::corrupt, "a manifest in " + folder_->path() + " lists " + std::to_string(expected_) +
                                             " records from key " + base::excerpt(keys_.begin) +
                                             ", but the data files hold " + std::to_string(found_));
}

base::Status read_ranges(storage::Storage& folder, const Manifest& manifest, ChainReader changes,
                         const RecordSink& sink) {
  const auto pass_live = [&](const Record& record) { return record.value ? sink(record) : base::ok(); };
  const auto merge = [&](const Record& stored) -> base::Status {
    while (changes.record() != nullptr && changes.record()->key < stored.key) {
      TRY(pass_live(*changes.record()));
      TRY(changes.next());
    }
    const auto* change = changes.record();
    if (change == nullptr || change->key != stored.key) return sink(stored);
    TRY(pass_live(outranks(stored, *change) ? stored : *change));
    return changes.next();
  };
  for (size_t index = 0; index < manifest.ranges.size(); index++) {
    TRY_ASSIGN(auto reader, RangeReader::open(folder, manifest, index));
    while (const auto* stored = reader.record()) {
      TRY(merge(*stored));
      TRY(reader.next());
    }
  }
  return changes.for_each(pass_live);
}

base::Status verify_range(storage::Storage& folder, const Manifest& manifest, size_t index) {
  TRY_ASSIGN(auto reader, RangeReader::open(folder, manifest, index));
  while (reader.record() != nullptr) TRY(reader.next());
  return base::ok();
}

base::Status verify_new_ranges(storage::Storage& folder, const Manifest& manifest) {
  for (size_t index = 0; index < manifest.ranges.size(); index++) {
    const auto& files = manifest.ranges[index].files;
    if (!files.empty() && files.front().backup == manifest.number) TRY(verify_range(folder, manifest, index));
  }
  return base::ok();
}

}  // namespace cantle::backup
