// TaskSession: a Session for an io::Task. No call sets a watch. Await each one at once, because it refers to
// its arguments and to this object.
//
//   coord::TaskSession coord(session);
//   CO_TRY_ASSIGN(const auto node, co_await coord.get(path));
#pragma once

#include <map>
#include <string>
#include <vector>

#include "lib/common/coord/coord.h"
#include "lib/common/io/task.h"

namespace cantle::coord {

class TaskSession {
 public:
  explicit TaskSession(Session& session) : session_(session) {}

  io::Task<Node> get(const std::string& path);
  io::Task<Children> children(const std::string& path);
  io::Task<std::string> create(const std::string& path, const std::string& value,
                               CreateMode mode = CreateMode::persistent);
  io::Task<Stat> set(const std::string& path, const std::string& value, int32_t version);
  io::Task<std::vector<OpResult>> multi(std::vector<Op> ops);
  io::Task<> sync(const std::string& path);

  // The values of a directory's children by name, read in parallel. A missing directory or child is not an error.
  io::Task<std::map<std::string, std::string>> child_values(const std::string& directory);
  io::Task<std::map<std::string, std::string>> child_values(const std::string& directory, const Children& listed);

 private:
  Session& session_;
};

}  // namespace cantle::coord
