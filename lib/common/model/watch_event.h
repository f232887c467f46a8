// What an application gives to a watch and gets from it (cantle-watch(7)).
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/time.h"
#include "lib/common/model/version.h"

namespace cantle::model {

class Box;

struct WatchOptions {
  std::string prefix{};  // with `from`: empty, or the prefix that the cursor was created with
  std::string from{};    // a cursor; empty: start now
  bool initial = false;  // start with the current contents; ignored with `from`
  // The watch fails when a partition has been unreachable for this long.
  base::Duration timeout = std::chrono::seconds(30);
  // With `initial` or `from`: `synced` waits for transactions that may have committed before their writes are logged.
  bool await_transactions = true;
  bool tuple_prefix = false;         // `prefix` is a packed tuple, and matches whole elements only
  std::shared_ptr<const Box> box{};  // of a spatial table; with `from`, the box that the cursor was created with
};

struct WatchEvent {
  enum class Type : uint8_t {
    put,
    del,
    synced,    // once: the watch has caught up, and any initial contents are complete
    progress,  // ends a batch that advanced the cursor: a good time to save it
  };
  Type type = Type::put;
  // For put and del.
  std::string key{};
  std::vector<double> point{};  // spatial tables
  std::string value{};
  Version version{};
  uint64_t expires_ms = 0;  // put: Unix time at which the record expires; 0: never
  bool expired = false;     // del: caused by a TTL

  bool is_change() const { return type == Type::put || type == Type::del; }
};

constexpr std::string_view to_string(WatchEvent::Type type) {
  switch (type) {
    case WatchEvent::Type::put: return "put";
    case WatchEvent::Type::del: return "delete";
    case WatchEvent::Type::synced: return "synced";
    case WatchEvent::Type::progress: return "progress";
  }
  return "";
}

}  // namespace cantle::model
