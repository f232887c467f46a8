// Asks the servers whether the table is a standby, and whether a token has the operator role.
#pragma once

#include "cmd/respgate/server/table.h"
#include "lib/common/model/messages/table_access.h"

namespace cantle::respgate {

// How long a command such as INFO waits for the servers before it reports what it last knew.
inline base::Duration report_timeout(const Table& table) { return table.timeout() / 5; }

// Does not retry.
void read_access(const Table& table, const client::Done<model::TableAccess>& done);

}  // namespace cantle::respgate
