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
  TRY(pass_key());
  return find_live();
}

base::Status ChainReader::for_each(const RecordSink& sink) {
  while (const auto* current = record()) {
    TRY(sink(*current));
    TRY(next());
  }
  return base::ok();
}

base::Status ChainReader::pass_key() {
  for (size_t i = 0; i < files_.size(); i++)
    if (const auto* other = files_[i].record(); i != current_ && other != nullptr && other->key == record()->key)
      TRY(files_[i].next());
  return files_[current_].next();
}

base::Status ChainReader::find_live() {
  for (;;) {
    const Record* first = nullptr;
    for (size_t i = 0; i < files_.size(); i++) {
      const auto* candidate = files_[i].record();
      if (candidate == nullptr) continue;
      const int order = first == nullptr ? -1 : candidate->key.compare(first->key);
      if (order > 0 || (order == 0 && !outranks(*candidate, *first))) continue;
      first = candidate;
      current_ = i;
    }
    if (first == nullptr || first->value || with_deletes_) return base::ok();
    TRY(pass_key());
  }
}

base::Status ChainWriter::add(const Record& record) {
  if (record.key <= last_key_)
    return base::fail(base::Code::corrupt,
                      "key " + base::excerpt(record.key) + " was read out of order; run partc verify");
  last_key_ = record.key;
  records_++;
  has_ttl_ = has_ttl_ || record.expires_ms != 0;
  while (previous_.record() != nullptr && previous_.record()->key < record.key) TRY(delete_previous());
  if (const auto* old = previous_.record(); old != nullptr && old->key == record.key) {
    const bool unchanged = *old == record;
    TRY(previous_.next());
    if (unchanged) return base::ok();
  }
  puts_++;
  return out_.add(record);
}

base::Status ChainWriter::finish(Manifest& manifest) {
  while (previous_.record() != nullptr) TRY(delete_previous());
  TRY(out_.flush());
  manifest.records = records_;
  manifest.has_ttl = has_ttl_;
  manifest.puts = puts_;
  manifest.deletes = deletes_;
  manifest.data = out_.written();
  return base::ok();
}

base::Status ChainWriter::delete_previous() {
  deletes_++;
  TRY(out_.add({previous_.record()->key, std::nullopt}));
  return previous_.next();
}

}  // namespace cantle::backup
