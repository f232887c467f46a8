#include "lib/control/task/task_session.h"

#include <utility>

namespace cantle::coord {

io::Task<Node> TaskSession::get(const std::string& path) {
  co_return co_await io::await_result<Node>([&](auto done) { session_.get(path, nullptr, done); });
}

io::Task<Children> TaskSession::children(const std::string& path) {
  co_return co_await io::await_result<Children>([&](auto done) { session_.children(path, nullptr, done); });
}

io::Task<std::string> TaskSession::create(const std::string& path, const std::string& value, CreateMode mode) {
  co_return co_await io::await_result<std::string>([&](auto done) { session_.create(path, value, mode, done); });
}

io::Task<Stat> TaskSession::set(const std::string& path, const std::string& value, int32_t version) {
  co_return co_await io::await_result<Stat>([&](auto done) { session_.set(path, value, version, done); });
}

io::Task<std::vector<OpResult>> TaskSession::multi(std::vector<Op> ops) {
  co_return co_await io::await_result<std::vector<OpResult>>([&](auto done) { session_.multi(std::move(ops), done); });
}

io::Task<> TaskSession::sync(const std::string& path) {
  co_return co_await io::await_result([&](auto done) { session_.sync(path, done); });
}

io::Task<std::map<std::string, std::string>> TaskSession::child_values(const std::string& directory) {
  const auto listed = co_await children(directory);
  if (!listed && listed.error().code != base::Code::not_found) co_return base::fail(listed.error());
  co_return co_await child_values(directory, listed.value_or(Children{}));
}

io::Task<std::map<std::string, std::string>> TaskSession::child_values(const std::string& directory,
                                                                       const Children& listed) {
  auto paths = listed.names;
  std::vector<io::Task<Node>> reads;
  reads.reserve(paths.size());
  for (auto& path : paths) reads.push_back(get(path.insert(0, directory + "/")));
  CO_TRY_ASSIGN(auto nodes, co_await io::when_all(std::move(reads)));
  std::map<std::string, std::string> values;
  for (size_t i = 0; i < nodes.size(); ++i)
    if (nodes[i])
      values[listed.names[i]] = std::move(nodes[i]->value);
    else if (nodes[i].error().code != base::Code::not_found)
      co_return base::fail(nodes[i].error());
  co_return values;
}

}  // namespace cantle::coord
