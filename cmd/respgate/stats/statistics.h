// The counters and the slow log that INFO, LATENCY and SLOWLOG report.
#pragma once

#include <deque>
#include <map>
#include <unordered_map>

#include "cmd/respgate/server/unit.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/histogram.h"

namespace cantle::respgate {

using TokenId = std::optional<base::Sha256>;  // none: not authenticated

// Empty unless the reply is an error. Scripts can return any text, so only known codes become labels.
std::string_view error_label(const Reply& reply);

struct Statistics {
  struct Calls {
    uint64_t total = 0, rejected = 0, failed = 0;
    base::Histogram durations{};
  };
  struct Second {
    int64_t number = 0;
    uint64_t commands = 0;
  };

  void record(const Unit& unit, base::Duration took, base::Instant now);
  uint64_t commands_per_second(base::Instant now) const;  // in the last full second

  std::unordered_map<std::string_view, Calls> calls{};
  std::map<std::string_view, uint64_t> errors{};
  uint64_t connections = 0, rejected_connections = 0, commands = 0, hits = 0, misses = 0, bytes_in = 0, bytes_out = 0;
  std::array<Second, 2> seconds{};
};

// Counts and logs refused commands. Libraries tend to repeat them forever without telling anyone.
struct RefusalLog {
  void add(const Unit& unit, const std::string& peer, base::Instant now);

  uint64_t total = 0;
  base::Instant quiet_until{};
};

struct SlowLog {
  static constexpr size_t kEntriesMax = 128;
  struct Entry {
    uint64_t id = 0, time_ms = 0;
    base::Duration took{};
    TokenId token{};
    std::string peer{}, client_name{};
    Args words{};
  };

  // Sets the entry's ID and words. Values may be secret, so the words are only the command and its keys.
  void add(Entry entry, const Unit& unit);

  base::Duration threshold{};   // 0: off
  std::deque<Entry> entries{};  // newest first
  uint64_t next_id = 0;
};

}  // namespace cantle::respgate
