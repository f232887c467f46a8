// Command: an HTTP request of the gateway's API, validated. See httpgate(8).
#pragma once

#include "lib/client/client.h"
#include "lib/http/message.h"
#include "lib/model/space/point.h"

namespace cantle::httpgate {

enum class Operation : uint8_t { get, put, del, incr, append, batch, scan, watch };

constexpr size_t kClientIdMax = 128;
constexpr base::Duration kTimeoutMax = std::chrono::minutes(5);

struct Command {
  Operation operation = Operation::get;
  std::string_view name = "other";  // of the operation, for metrics; a literal
  std::string table, key;
  model::Point point;
  model::Level level = model::Level::unspecified;
  base::Duration timeout{0};  // 0: the default

  // Writes.
  std::optional<model::Expect> expect;
  std::optional<client::Sequence> sequence;
  std::optional<uint64_t> ttl_ms;
  int64_t by = 1;
  bool per_partition = false;

  // Scans and watches.
  std::string prefix, begin, end, after, box, from;
  uint64_t limit = 0;  // 0: none
  bool reverse = false, keys_only = false, consistent = false, initial = false;

  bool is_write() const { return operation >= Operation::put && operation <= Operation::batch; }
};

// not_found: an unknown path. usage: the path does not take the method, and `detail` lists those that it takes.
base::Result<Command> parse_command(const http::Request& request);

}  // namespace cantle::httpgate
