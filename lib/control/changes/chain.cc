#include "lib/control/changes/chain.h"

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

}  // namespace cantle::backup
