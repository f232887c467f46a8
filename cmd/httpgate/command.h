// Command: an HTTP request of the gateway's API, validated. See httpgate(8).
#pragma once

#include "cmd/httpgate/routes.h"
#include "lib/client/client.h"
#include "lib/common/http/message.h"
#include "lib/common/model/space/point.h"

namespace cantle::httpgate {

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
  bool per_partition = false, keep_ttl = false, report_existed = false, dry_run = false, allow_empty = false;

  // Scans and watches.
  std::string prefix, begin, end, after, box, from, cursor, token;
  uint64_t limit = 0;  // or the size of a page; 0: none
  bool reverse = false, keys_only = false, consistent = false, initial = false, tuple_prefix = false;
  bool one_object = false;  // scans and multi-gets: the caller prefers application/json to JSON lines
  bool stored = false;      // reads return encoded Redis values as they are stored

  bool is_write() const { return httpgate::is_write(operation); }
};

// not_found: an unknown path. usage: the path does not take the method, and `detail` lists those that it takes.
base::Result<Command> parse_command(const http::Request& request);

}  // namespace cantle::httpgate
