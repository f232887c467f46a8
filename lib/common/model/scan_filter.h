// ScanFilter: runs a scan of user keys over routing keys, for one page.
//
// Use
//   ScanFilter filter(key_mapping(map), request);       // request now names the routing keys to read
//   for each record read: if (auto key = filter.accept(record.key)) reply with *key
//   if (filter.resume()) the next page starts there, not where the read ended
//
// On a range table it changes and rejects nothing.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "lib/common/model/key_mapping.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/model/space/box.h"

namespace cantle::model {

// A filtered page reads at least this many records, so that a small limit does not cost a round trip per rejected key.
constexpr uint32_t kFilteredReadMin = 1024;

class ScanFilter {
 public:
  ScanFilter() = default;
  // Rewrites the bounds and the limit of `request`.
  ScanFilter(const KeyMapping& mapping, ScanRequest& request);

  // The user key if the record belongs in the page; a view into the argument.
  std::optional<std::string_view> accept(std::string_view routing_key);
  // Set when the page filled up before the read ended: the bound for the cursor.
  const std::optional<std::string>& resume() const { return resume_; }

 private:
  const KeyMapping* mapping_ = nullptr;  // null: accept everything as it is
  Interval keys_;
  bool reverse_ = false;
  uint32_t room_ = 0;
  std::optional<std::string> resume_;
};

// Refuses a reverse scan of a hash table. Servers accept one, because release_scan() sends it.
base::Status check_scan_order(const KeyMapping& mapping, const ScanRequest& request);

// scan_start() for a request whose bounds are user keys.
base::Result<ScanStart> scan_start(const KeyMapping& mapping, ScanRequest request);

// The request's box, or null if it has none. Moves `start` to the next key in the box, if there is one, so that
// clients and servers choose a partition that intersects the box.
base::Result<std::shared_ptr<const Box>> enter_box(const Metadata& map, const ScanRequest& request, ScanStart& start);

// The cursor that continues `request` after the user key `key`.
std::string cursor_after(const KeyMapping& mapping, const ScanRequest& request, std::string_view key);

}  // namespace cantle::model
