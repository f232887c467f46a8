// What a blocking command records for its connection, besides its reply.
//
// A handler that finds nothing calls View::block() and returns its timeout reply. The connection then waits for one of
// the keys to change and runs the command again. MULTI and scripts ignore the record.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "cmd/respgate/blocking/logic/wait_queue.h"
#include "cmd/respgate/protocol/parser.h"
#include "lib/common/model/messages/client_messages.h"

namespace cantle::respgate {

using KeyVersions = std::map<std::string, std::optional<model::Version>>;  // by stored key; no version: absent

struct Wait {
  std::vector<std::string> keys{};  // as the user named them; the handler has read them all
  int64_t timeout_ms = 0;           // 0: no limit
  Args retry{};                     // the whole command for later runs, such as with `$` resolved; empty: unchanged
  // Waiters of a key with the same group compete for its elements: if one finds nothing, so would the others.
  // "list", "zset", or "group:" and a consumer group's name. Empty: every waiter runs, as for XREAD.
  std::string group{};
  KeyVersions seen{};     // set by the view: the keys as they were fetched
  std::string yielded{};  // likewise: the stored key whose elements it left to earlier waiters, if any
  bool once = false;      // the command does not block, and waits only for its turn
};

// Parse a timeout, with the error replies of Redis. Both return milliseconds.
base::Result<int64_t> timeout_seconds_arg(const std::string& arg);  // may have a fraction
base::Result<int64_t> timeout_ms_arg(const std::string& arg);

}  // namespace cantle::respgate
