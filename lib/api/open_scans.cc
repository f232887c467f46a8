#include "lib/api/open_scans.h"

#include <memory>
#include <utility>

#include "lib/client/scan/instant_scan.h"
#include "lib/common/io/loop.h"

namespace cantle::api {

void OpenScans::advance(const std::string& table, const std::string& from, const std::string& next) {
  const auto now = client_.loop().now();
  std::erase_if(by_cursor_, [&](const auto& open) { return open.first == from || open.second.expires < now; });
  if (!next.empty()) by_cursor_[next] = {table, now + model::kScanKeptIdle};
}

void OpenScans::release(const std::string& table, const std::string& cursor, std::function<void()> done) {
  by_cursor_.erase(cursor);
  client::end_paged_scan(client_, table, cursor, std::exchange(done, nullptr));
}

void OpenScans::release_all(const std::function<void()>& done) {
  const auto left = std::make_shared<size_t>(by_cursor_.size() + 1);
  const auto released = [left, done] {
    if (--*left == 0) done();
  };
  for (const auto& [cursor, scan] : std::exchange(by_cursor_, {}))
    client::end_paged_scan(client_, scan.table, cursor, released);
  released();
}

}  // namespace cantle::api
