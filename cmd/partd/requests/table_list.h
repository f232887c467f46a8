// Answers the `tables` method from the partition maps that this server has installed.
#pragma once

#include <set>
#include <string>

#include "cmd/partd/tables.h"
#include "lib/common/model/messages/table_list.h"
#include "lib/common/rpc/server.h"

namespace cantle::partd {

// Those of `names` that exist and that the caller may see.
model::TablesReply list_tables(const Tables& tables, const std::set<std::string>& names, const rpc::Caller& caller);

}  // namespace cantle::partd
