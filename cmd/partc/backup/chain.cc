#include "cmd/partc/backup/chain.h"

#include "lib/base/printable.h"

namespace cantle::backup {

base::Result<ChainReader> ChainReader::open(std::vector<DataReader> files, bool with_deletes) {
  ChainReader chain;
  chain.with_deletes_ = with_deletes;
  chain.files_ = std::move(files);
  for (auto& file : chain.files_) TRY(file.next());
  TRY(chain.find_live());
  return chain;
}

base::Status ChainReader::next() {
  TRY(client::skip_key(files_, files_[current_]));
  return find_live();
}

base::Status ChainReader::for_each(const RecordSink& sink) {
  while (const auto* current = record()) {
    TRY(sink(*current));
    TRY(next());
  }
  return base::ok();
}

base::Status ChainReader::find_live() {
  while (auto* file = client::winning_cursor(files_, outranks)) {
    current_ = static_cast<size_t>(file - files_.data());
    if (file->record()->value || with_deletes_) break;
    TRY(client::skip_key(files_, *file));
  }
  return base::ok();
}

base::Status ChainWriter::add(const Record& record) {
  if (record.key <= last_key_)
    return base::fail(base::Code::corrupt,
                      "key " + base::excerpt(record.key) + " was read out of order; run partc verify");
  last_key_ = record.key;
  records_++;
  has_ttl_ = has_ttl_ || record.expires_ms != 0;
  return write_changes(&record);
}

base::Status ChainWriter::finish(Manifest& manifest) {
  TRY(write_changes(nullptr));
  TRY(out_.flush());
  manifest.records = records_;
  manifest.has_ttl = has_ttl_;
  manifest.puts = puts_;
  manifest.deletes = deletes_;
  manifest.data = out_.written();
  return base::ok();
}

base::Status ChainWriter::write_changes(const Record* record) {
  const auto write = [this](const Record& change) {
    (change.value ? puts_ : deletes_)++;
    return out_.add(change);
  };
  for (;;) {
    TRY_ASSIGN(const auto consumed, client::write_difference(record, previous_.record(), write));
    if (consumed.found) TRY(previous_.next());
    if (consumed.wanted || !consumed.found) return base::ok();
  }
}

}  // namespace cantle::backup
