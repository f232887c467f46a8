#include "cmd/partc-backup/backup/ranges/range_writer.h"

#include <algorithm>

#include "cmd/partc-backup/backup/files.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/random.h"

namespace cantle::backup {

constexpr uint64_t kEntryOverhead = 8;

base::Status RangeWriter::apply(const Record& change) {
  TRY(advance(change.key, Old::keep));
  return set(change);
}

base::Status RangeWriter::replace(const Record& record) {
  TRY(advance(record.key, Old::drop));
  return set(record);
}

base::Status RangeWriter::finish() {
  if (old_) {
    TRY(pass_old(std::nullopt, Old::keep));
    TRY(close());
  }
  index_ = 0;
  position_.clear();
  last_key_.clear();
  return base::ok();
}

// Moves to the range that holds `bound`, and past its old records below `bound`.
base::Status RangeWriter::advance(Bound bound, Old old) {
  if (bound) position_ = *bound;
  while (index_ + 1 < manifest_.ranges.size() && (!bound || *bound >= manifest_.ranges[index_ + 1].begin)) {
    const bool changes = old_ || old == Old::drop;
    if (changes) {
      TRY(open());
      TRY(pass_old(std::nullopt, old));
      TRY(close());
    }
    index_++;
    if (changes) TRY(report());
  }
  if (bound && *bound <= manifest_.ranges[index_].begin) return base::ok();
  TRY(open());
  return pass_old(bound, old);
}

base::Status RangeWriter::open() {
  if (old_) return base::ok();
  const auto& range = manifest_.ranges[index_];
  piece_ = {.rewrite = range.files.size() >= kRangeFilesMax || stored_bytes(range) >= 2 * range_bytes_};
  TRY_ASSIGN(old_, RangeReader::open(folder_, manifest_, index_));
  return base::ok();
}

base::Status RangeWriter::pass_old(Bound bound, Old old) {
  while (const auto* record = old_->record()) {
    if (bound && record->key >= *bound) break;
    if (piece_.bytes >= range_bytes_) TRY(divide_at(record->key));
    (old == Old::keep ? piece_.records : piece_.deletes)++;
    if (old == Old::keep && piece_.rewrite) TRY(write(*record));
    if (old == Old::drop && !piece_.rewrite) TRY(write({record->key, std::nullopt}));
    piece_.old_records++;
    TRY(old_->next());
  }
  return base::ok();
}

base::Status RangeWriter::set(const Record& record) {
  if (record.key <= last_key_)
    return base::fail(base::Code::corrupt,
                      "key " + base::excerpt(record.key) + " was read out of order; run partc verify");
  last_key_ = record.key;
  TRY(open());
  if (piece_.bytes >= range_bytes_) TRY(divide_at(record.key));
  const auto* old = old_->record();
  const bool existed = old != nullptr && old->key == record.key;
  const bool differs = existed ? *old != record : record.value.has_value();
  if (differs) (record.value ? piece_.puts : piece_.deletes)++;
  if (record.value) piece_.records++;
  if (piece_.rewrite ? record.value.has_value() : differs) TRY(write(record));
  if (!existed) return base::ok();
  piece_.old_records++;
  return old_->next();
}

base::Status RangeWriter::write(const Record& entry) {
  if (!piece_.out) {
    piece_.file = {manifest_.number, base::SystemRandom().u64(), {}};
    TRY_ASSIGN(piece_.upload, folder_.put(range_file_name(piece_.file)));
    piece_.out.emplace(piece_.upload->writer());
  }
  piece_.bytes += kEntryOverhead + entry.key.size() + entry.value.value_or("").size();
  if (!entry.version.none()) piece_.bytes += entry.version.view().size();
  return piece_.out->add(entry);
}

// The rest is rewritten, so that the old files do not end up in many ranges that each have to read them.
base::Status RangeWriter::divide_at(std::string_view key) {
  auto rest = manifest_.ranges[index_];
  rest.begin = key;
  rest.records -= std::min(rest.records, piece_.old_records);
  if (rest.records == 0) rest.files.clear();
  TRY_ASSIGN(auto first, store_piece());
  manifest_.ranges[index_] = std::move(first);
  manifest_.ranges.insert(manifest_.ranges.begin() + static_cast<ptrdiff_t>(++index_), std::move(rest));
  piece_ = {.rewrite = true};
  return report();
}

base::Status RangeWriter::close() {
  old_.reset();
  TRY_ASSIGN(manifest_.ranges[index_], store_piece());
  piece_ = {};
  return base::ok();
}

base::Result<Range> RangeWriter::store_piece() {
  auto range = manifest_.ranges[index_];
  range.records = piece_.records;
  if (piece_.rewrite || piece_.old_records == 0 || piece_.records == 0) range.files.clear();
  // Old files are known to be intact only once they have been read to the end.
  if (range.files.empty() || !old_) range.read_ms = manifest_.started_ms;
  if (piece_.out && piece_.records != 0) {
    TRY(piece_.out->flush());
    piece_.file.data = piece_.out->written();
    TRY(piece_.upload->commit(piece_.file.data.bytes));
    range.files.insert(range.files.begin(), piece_.file);
  }
  manifest_.puts += piece_.puts;
  manifest_.deletes += piece_.deletes;
  return range;
}

base::Status RangeWriter::report() {
  return stored_ ? stored_(std::min(position_, manifest_.ranges[index_].begin)) : base::ok();
}

}  // namespace cantle::backup
