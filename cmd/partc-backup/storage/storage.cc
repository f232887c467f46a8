#include "cmd/partc-backup/storage/storage.h"

namespace cantle::storage {

Names names_in(const Sizes& sizes) {
  Names names;
  for (const auto& [name, size] : sizes) names.push_back(name);
  return names;
}

std::string Storage::path_of(const std::string& name) const {
  return path_ + (path_.ends_with('/') || (remote() && path_.ends_with(':')) ? "" : "/") + name;
}

base::Status Storage::put_bytes(const std::string& name, std::string_view bytes) {
  TRY_ASSIGN(const auto upload, put(name));
  TRY(upload->writer()(0, bytes));
  return upload->commit(bytes.size());
}

base::Status Storage::remove_partial(Names names) {
  std::erase_if(names, [](const auto& name) { return !is_partial(name); });
  return names.empty() ? base::ok() : remove(names);
}

base::Status Storage::tick() {
  if (!ticker_->tick || ticker_->running) return renew_lock();
  ticker_->running = true;
  auto status = ticker_->tick();
  ticker_->running = false;
  return status ? renew_lock() : status;
}

}  // namespace cantle::storage
