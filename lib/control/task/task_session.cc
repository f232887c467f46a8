#include "lib/control/task/task_session.h"

#include <utility>

namespace cantle::coord {

base::Result<Node> TaskSession::get(const std::string& path) {
  return task_.await<base::Result<Node>>([&](auto done) { session_.get(path, nullptr, done); });
}

base::Result<Children> TaskSession::children(const std::string& path) {
  return task_.await<base::Result<Children>>([&](auto done) { session_.children(path, nullptr, done); });
}

base::Result<std::string> TaskSession::create(const std::string& path, const std::string& value, CreateMode mode) {
  return task_.await<base::Result<std::string>>([&](auto done) { session_.create(path, value, mode, done); });
}

base::Result<Stat> TaskSession::set(const std::string& path, const std::string& value, int32_t version) {
  return task_.await<base::Result<Stat>>([&](auto done) { session_.set(path, value, version, done); });
}

base::Result<std::vector<OpResult>> TaskSession::multi(std::vector<Op> ops) {
  return task_.await<base::Result<std::vector<OpResult>>>([&](auto done) { session_.multi(std::move(ops), done); });
}

base::Status TaskSession::sync(const std::string& path) {
  return task_.await<base::Status>([&](auto done) { session_.sync(path, done); });
}

base::Result<std::map<std::string, std::string>> TaskSession::child_values(const std::string& directory) {
  const auto listed = children(directory);
  if (!listed && listed.error().code != base::Code::not_found) return base::fail(listed.error());
  return child_values(directory, listed.value_or(Children{}));
}

base::Result<std::map<std::string, std::string>> TaskSession::child_values(const std::string& directory,
                                                                           const Children& listed) {
  std::map<std::string, std::string> values;
  if (listed.names.empty()) return values;
  auto status = base::ok();
  size_t left = listed.names.size();
  task_.wait([&](const io::Task::Wake& wake) {
    for (const auto& name : listed.names)
      session_.get(directory + "/" + name, nullptr, [&values, &status, &left, name, wake](base::Result<Node> node) {
        if (!wake.pending()) return;  // the task's variables are gone
        if (node)
          values[name] = std::move(node->value);
        else if (node.error().code != base::Code::not_found)
          status = base::fail(node.error());
        if (--left == 0) wake();
      });
  });
  TRY(status);
  return values;
}

}  // namespace cantle::coord
