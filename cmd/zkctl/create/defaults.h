// The defaults of zkctl table create.
//
// They are written into each new table, because an option that a stored table lacks keeps the meaning that it has in
// lib/common/model/map/table_options.cc.
#pragma once

#include "cmd/zkctl/verbs.h"

namespace cantle::zkctl {

// Fills in what the command line left open.
base::Result<TableCreateFlags> with_table_defaults(Tool& tool, TableCreateFlags flags);
// Adds the options that let a table grow with the cluster, unless `op` has them.
void add_growth_options(const TableCreateFlags& flags, model::ops::CreateTable& op);
// After the table was created: lets routegen watch raise a replica count that only fits a small cluster.
void record_replica_choice(Tool& tool, const TableCreateFlags& flags, const model::ops::CreateTable& op);

}  // namespace cantle::zkctl
