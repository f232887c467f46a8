// TaskSession: a Session for an io::Task. Each call suspends the task until it is answered, and sets no watch.
//
//   coord::TaskSession coord(task, session);
//   TRY_ASSIGN(const auto node, coord.get(path));
#pragma once

#include <map>
#include <string>
#include <vector>

#include "lib/common/coord/coord.h"
#include "lib/control/task/task.h"

namespace cantle::coord {

class TaskSession {
 public:
  TaskSession(io::Task& task, Session& session) : task_(task), session_(session) {}

  base::Result<Node> get(const std::string& path);
  base::Result<Children> children(const std::string& path);
  base::Result<std::string> create(const std::string& path, const std::string& value,
                                   CreateMode mode = CreateMode::persistent);
  base::Result<Stat> set(const std::string& path, const std::string& value, int32_t version);
  base::Result<std::vector<OpResult>> multi(std::vector<Op> ops);
  base::Status sync(const std::string& path);

  // The values of a directory's children by name, read in parallel. A missing directory or child is not an error.
  base::Result<std::map<std::string, std::string>> child_values(const std::string& directory);
  base::Result<std::map<std::string, std::string>> child_values(const std::string& directory, const Children& listed);

 private:
  io::Task& task_;
  Session& session_;
};

}  // namespace cantle::coord
