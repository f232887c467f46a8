// Lets the transactions of a table finish before it is dropped. Their decisions would be lost with the table, and other
// tables could then keep only a part of their writes.
#pragma once

#include <map>
#include <string>

#include "cmd/zkctl/tool.h"
#include "lib/model/txn_state.h"

namespace cantle::zkctl {

// Waits a few seconds at most. Returns the time until which the table has no unfinished transaction. If that cannot be
// confirmed, it prints a warning that names the transactions, and returns Instant{}.
base::Instant drain_transactions(Tool& tool, const std::string& table);

// Call it after the drop. If `drained_until` has passed, returns false, and warns unless drain_transactions() did.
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
