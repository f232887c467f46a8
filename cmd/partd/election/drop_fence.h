// DropFence: keeps a server that missed a table drop from writing to a new table with the same name.
//
// Leader records are stored under the table's name, and the name is released without waiting for servers that have
// lost their coordination session. A server therefore confirms, once per session and table, that the table was not
// dropped before it changes one of its leader records.
//
// Threads: the loop's. Ownership: the session outlives it; pending callbacks are dropped on destruction.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "lib/common/coord/coord.h"
#include "lib/common/coord/layout.h"
#include "lib/common/io/task.h"

namespace cantle::coord {

class DropFence {
 public:
  DropFence(Session& session, Layout layout) : session_(session), layout_(std::move(layout)) {}

  // Succeeds inside the call if this session has already confirmed the table. Fails with `unavailable`.
  // Drop records are pruned, so it also checks that no other table has taken over `directory`, if that is given.
  void check(const model::TableUuid& table, const std::string& directory, Done<base::Nothing> done);
  void forget(const model::TableUuid& table);

 private:
  struct Table {
    uint64_t confirmed_session = 0;
    std::vector<Done<base::Nothing>> waiting;
  };
  io::Task<bool> confirm(model::TableUuid table, std::string directory);
  void finish(const model::TableUuid& table, bool confirmed);

  Session& session_;
  Layout layout_;
  std::map<model::TableUuid, Table> tables_;
  io::Tasks tasks_;
};

}  // namespace cantle::coord
