#include "cmd/partc/backup/directory.h"

#include <algorithm>

#include "cmd/partc/backup/segment.h"

namespace cantle::backup {

constexpr std::string_view kManifestSuffix = ".manifest", kDataSuffix = ".zst";

Directory::Directory(StoragePtr folder, const storage::Names& names)
    : folder_(std::move(folder)), backups_(numbers_in(names, kManifestSuffix)), data_(numbers_in(names, kDataSuffix)) {}

base::Result<Directory> Directory::open(const StoragePtr& folder) {
  TRY_ASSIGN(const auto names, folder->list());
  Directory directory(folder, names);
  if (!directory.backups_.empty()) return directory;
  return base::fail(base::Code::not_found,
                    "no complete backup in " + folder->path() +
                        (names.empty() ? ": it is empty or does not exist" : ": it has no manifest") +
                        wrong_password_hint(*folder));
}

base::Result<Directory> Directory::open_for_writing(const StoragePtr& folder) {
  TRY_ASSIGN(auto lock, folder->lock());
  TRY_ASSIGN(const auto names, folder->list());
  if (!numbers_in(names, kSegmentSuffix).empty())
    return base::fail(base::Code::conflict,
                      folder->path() + " holds an archive of several tables; use another directory");
  TRY(folder->remove_partial(names));
  Directory directory(folder, names);
  directory.lock_ = std::move(lock);
  return directory;
}

std::string Directory::data_path(uint64_t number) const { return folder_->path_of(numbered_name(number, kDataSuffix)); }
std::string Directory::manifest_path(uint64_t number) const {
  return folder_->path_of(numbered_name(number, kManifestSuffix));
}

base::Status Directory::require_files(uint64_t number) const {
  if (backups_.contains(number) && data_.contains(number)) return base::ok();
  return base::fail(base::Code::not_found,
                    (data_.contains(number) ? manifest_path(number) : data_path(number)) + " is missing");
}

base::Result<Manifest> Directory::manifest(uint64_t number) const {
  const auto name = manifest_path(number);
  if (!backups_.contains(number)) return base::fail(base::Code::not_found, name + " is missing");
  TRY_ASSIGN(const auto file, folder_->get(numbered_name(number, kManifestSuffix)));
  TRY_ASSIGN(const auto text, file.read(0, std::min(file.size, kManifestBytesMax)));
  auto parsed = parse_manifest(text);
  if (!parsed) return base::fail(std::move(parsed).error().wrap(name));
  if (parsed->number != number)
    return base::fail(base::Code::corrupt, name + " was renamed; it must be " + manifest_path(parsed->number));
  return parsed;
}

base::Result<Directory::Link> Directory::open_link(const Manifest& backup) const {
  const auto file = folder_->get(numbered_name(backup.number, kDataSuffix));
  if (!file) return base::fail(is_damage(file.error()) ? base::Code::corrupt : file.error().code, file.error().text);
  return Link{backup.id, backup.base_id, backup.base, DataReader(data_path(backup.number), file->read, backup.data)};
}

base::Result<std::vector<uint64_t>> Directory::open_chain(const Manifest& last) const {
  std::vector<uint64_t> numbers;
  auto id = last.id;
  for (auto number = last.number; number != 0;) {
    if (numbers.size() == kChainMax)
      return base::fail(base::Code::corrupt,
                        "the chain of backups is too long (limit " + std::to_string(kChainMax) + ")");
    if (!chain_.contains(number)) {
      TRY_ASSIGN(const auto backup, number == last.number ? base::Result<Manifest>(last) : manifest(number));
      TRY_ASSIGN(auto opened, open_link(backup));
      chain_.emplace(number, std::move(opened));
    }
    const auto& link = chain_.at(number);
    if (link.id != id)
      return base::fail(base::Code::corrupt, manifest_path(number) + " belongs to another series of backups");
    numbers.push_back(number);
    number = link.base;
    id = link.base_id;
  }
  std::erase_if(chain_, [&](const auto& link) { return std::ranges::count(numbers, link.first) == 0; });
  return numbers;
}

base::Result<ChainReader> Directory::read(const Manifest& last, std::vector<DataReader> files) const {
  TRY_ASSIGN(const auto numbers, open_chain(last));
  for (const auto number : numbers) files.push_back(chain_.at(number).data);
  return ChainReader::open(std::move(files));
}

base::Status Directory::verify(const Manifest& last, const RecordSink& sink) const {
  TRY_ASSIGN(auto chain, read(last));
  uint64_t records = 0;
  const auto count = [&](const Record& record) -> base::Status {
    if (++records % 16 == 0) TRY(folder_->tick());
    return sink(record);
  };
  TRY(chain.for_each(count));
  if (records == last.records) return base::ok();
  return base::fail(base::Code::corrupt, manifest_path(last.number) + " lists " + std::to_string(last.records) +
                                             " records, but the data files hold " + std::to_string(records));
}

base::Result<std::unique_ptr<storage::Upload>> Directory::write_data(Manifest& next, ChainReader previous,
                                                                     const Fill& fill) {
  TRY_ASSIGN(auto upload, folder_->put(numbered_name(next.number, kDataSuffix)));
  ChainWriter writer(std::move(previous), DataWriter(upload->writer()));
  TRY(fill(writer));
  TRY(writer.finish(next));
  return upload;
}

base::Status Directory::commit(const Manifest& next) {
  return folder_->put_bytes(numbered_name(next.number, kManifestSuffix), manifest_text(next));
}

base::Status Directory::remove_data(uint64_t number) { return folder_->remove({numbered_name(number, kDataSuffix)}); }

// An incremental backup builds on the one before it. A backup with a damaged manifest counts as incremental.
base::Result<std::vector<uint64_t>> Directory::unused_below(uint64_t number) const {
  auto next = backups_.lower_bound(number);
  auto first = next == backups_.end() ? highest_number() + 1 : *next;
  while (next != backups_.end() && next != backups_.begin()) {
    const auto link = manifest(*next);
    if (!link && !is_damage(link.error())) return base::fail(link.error());
    if (link && link->base == 0) break;
    first = *--next;
  }
  std::set<uint64_t> unused(backups_.begin(), backups_.lower_bound(first));
  unused.insert(data_.begin(), data_.lower_bound(first));
  return std::vector(unused.rbegin(), unused.rend());
}

// One manifest at a time, so that every remaining backup keeps its base if this is interrupted.
base::Status Directory::remove(const std::vector<uint64_t>& numbers) {
  storage::Names data;
  for (const auto number : numbers) {
    TRY(folder_->tick());
    TRY(folder_->remove({numbered_name(number, kManifestSuffix)}));
    data.push_back(numbered_name(number, kDataSuffix));
  }
  return folder_->remove(data);
}

}  // namespace cantle::backup
