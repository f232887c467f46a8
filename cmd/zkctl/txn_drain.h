// Lets the transactions of a table finish before it is dropped. Their decisions would be lost with the table, and other
// tables could then keep only a part of their writes.
#pragma once

#include <map>
#include <string>

#include "cmd/zkctl/tool.h"
#include "lib/common/model/txn_state.h"

namespace cantle::zkctl {

// Returns the time until which the table has no unfinished transaction. Fails if other tables may still need a decision
// in it after `timeout`. If no server shows such a need, or with `force`, it waits only a few seconds, prints a
// warning that names the transactions, and returns Instant{}.
base::Result<base::Instant> finish_transactions(Tool& tool, const std::string& table, base::Duration timeout,
                                                bool force);
// The same, but fails if a server denies the drain.
base::Result<base::Instant> require_finished_transactions(Tool& tool, const std::string& table, base::Duration timeout,
                                                          bool force);

// Call it after the drop. If `drained_until` has passed, returns false, and warns unless finish_transactions() did.
bool confirm_drained(Tool& tool, const std::string& table, base::Instant drained_until);

// Describes locked keys as users know them, which depends on each table's keyspace.
class LockNames {
 public:
  explicit LockNames(Tool& tool) : tool_(tool) {}
  std::string describe(const model::TxnKey& lock);

 private:
  Tool& tool_;
  std::map<std::string, client::MdClient::MapPtr> maps_;  // null: unreadable
};

}  // namespace cantle::zkctl
