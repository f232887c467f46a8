// Distribution groups (lib/control/route/group.h) in zkctl's table and node subcommands.
#pragma once

#include "cmd/zkctl/verbs.h"
#include "lib/control/cluster/groups.h"

namespace cantle::zkctl {

// The group is empty for a dropped or damaged table.
route::GroupMember member_of(const TableEntry& table);
// The tables of each group, the primary first.
std::map<std::string, std::vector<std::string>> list_groups(const std::vector<TableEntry>& tables);
// The table whose map decides the layout of `table`: its primary, or itself.
std::string layout_owner(const std::vector<TableEntry>& tables, const std::string& table);

// Gives a new table the keyspace and layout of `members`. Refuses flags that ask for anything else.
base::Status adopt_layout(Tool& tool, const TableCreateFlags& flags, const route::Maps& members,
                          model::ops::CreateTable& op);
// The transaction that sets an option. Layout options go to the primary, and a new group comes with a rank.
base::Result<client::ChangeSpec> option_change(Tool& tool, const std::string& table, const model::ops::SetOption& op);

// Waits until no secondary is still moving a replica to or from `server`. `only_table` restricts this to one group.
base::Status await_secondaries(Tool& tool, const model::ServerId& server, const std::string& only_table,
                               base::Instant deadline, bool progress);

}  // namespace cantle::zkctl
