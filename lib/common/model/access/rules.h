// Rules: the roles that may call each RPC method, from messages/methods.h. Any other method is denied to everyone.
//
// A method for readers or writers names its table in a top-level `table` field. Its handler must not follow any other
// field, such as a partition ID, a cursor or a hash, to the data of another table.
#pragma once

#include "lib/common/model/access/policy.h"

namespace cantle::model::access {

// kAnyReader: a reader of at least one table, whichever table the request names.
constexpr unsigned kReader = 1, kWriter = 2, kOperator = 4, kServer = 8, kAnyReader = 16;
constexpr unsigned kAnyone = 32;  // also a caller without any role

struct Rule {
  unsigned roles = 0;    // any one of them is enough
  bool audited = false;  // requests go to the audit log
};

Rule rule_for(std::string_view method);

// True if the call is allowed whichever table it names.
bool allows_all_tables(const Principal& principal, Rule rule);
bool allows(const Principal& principal, Rule rule, std::string_view table);

// The name of the least privileged role that the rule accepts.
std::string least_role(Rule rule);

}  // namespace cantle::model::access
