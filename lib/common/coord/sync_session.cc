#include "lib/common/coord/sync_session.h"

#include "lib/common/coord/settle.h"
#include "lib/common/coord/zookeeper/zk_link.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/sync_wait.h"

namespace cantle::coord {

using base::Code;
using base::fail;

namespace {
constexpr base::Duration kForever = std::chrono::hours(24);  // every request has a deadline of its own
}

base::Result<std::unique_ptr<SyncSession>> SyncSession::open(io::Loop& loop, const Options& options,
                                                             base::Duration patience) {
  TRY_ASSIGN(auto session, coord::open(loop, options));
  std::unique_ptr<SyncSession> sync(new SyncSession(loop, std::move(session)));
  if (loop.run_for(patience, [&] { return sync->session_->connected(); })) return sync;
  const auto text = "no connection to the coordination service at " + options.url;
  if (!zk::is_zookeeper_url(options.url)) return fail(Code::unavailable, text);
  return fail(zk::problem_code(), text + ": " + zk::library_said());
}

template <class T, class Call>
base::Result<T> SyncSession::call(Call begin) {
  const base::Error late(Code::outcome_unknown, "the coordination service did not answer in time");
  return io::sync_wait<T>(loop_, kForever, begin, late);
}

base::Result<Node> SyncSession::get(const std::string& path) {
  return call<Node>([&](auto done) { session_->get(path, nullptr, std::move(done)); });
}

base::Result<Stat> SyncSession::exists(const std::string& path) {
  return call<Stat>([&](auto done) { session_->exists(path, nullptr, std::move(done)); });
}

base::Result<std::vector<std::string>> SyncSession::children(const std::string& path) {
  TRY_ASSIGN(auto list, call<Children>([&](auto done) { session_->children(path, nullptr, std::move(done)); }));
  return std::move(list.names);
}

base::Result<std::vector<std::string>> SyncSession::children_or_none(const std::string& path) {
  auto list = children(path);
  if (!list && list.error().code == Code::not_found) return std::vector<std::string>{};
  return list;
}

base::Result<std::string> SyncSession::create(const std::string& path, const std::string& value, CreateMode mode) {
  return call<std::string>([&](auto done) { session_->create(path, value, mode, std::move(done)); });
}

base::Result<Stat> SyncSession::set(const std::string& path, const std::string& value, int32_t version) {
  return call<Stat>([&](auto done) { session_->set(path, value, version, std::move(done)); });
}

base::Status SyncSession::remove(const std::string& path, int32_t version) {
  return call<base::Nothing>([&](auto done) { session_->remove(path, version, std::move(done)); });
}

base::Result<std::vector<OpResult>> SyncSession::multi(std::vector<Op> ops) {
  return call<std::vector<OpResult>>([&](auto done) { session_->multi(std::move(ops), std::move(done)); });
}

base::Status SyncSession::sync(const std::string& path) {
  return call<base::Nothing>([&](auto done) { session_->sync(path, std::move(done)); });
}

base::Result<std::string> SyncSession::settled_create(const std::string& path, const std::string& value) {
  LoopTimers timers(loop_);
  Settler settle(*session_, timers);
  return call<std::string>([&](auto done) { settle.create(path, value, CreateMode::persistent, std::move(done)); });
}

base::Result<Stat> SyncSession::settled_set(const std::string& path, const std::string& value, int32_t version) {
  LoopTimers timers(loop_);
  Settler settle(*session_, timers);
  return call<Stat>([&](auto done) { settle.set(path, value, version, recognise_value(value), std::move(done)); });
}

base::Status SyncSession::settled_remove(const std::string& path, int32_t version) {
  LoopTimers timers(loop_);
  Settler settle(*session_, timers);
  return call<base::Nothing>([&](auto done) { settle.remove(path, version, std::move(done)); });
}

base::Result<std::vector<OpResult>> SyncSession::settled_multi(std::vector<Op> ops, size_t witness) {
  LoopTimers timers(loop_);
  Settler settle(*session_, timers);
  auto mine = recognise_value(ops[witness].value);
  return call<std::vector<OpResult>>(
      [&](auto done) { settle.multi(std::move(ops), witness, std::move(mine), std::move(done)); });
}

}  // namespace cantle::coord
