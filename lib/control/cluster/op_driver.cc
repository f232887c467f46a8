#include "lib/control/cluster/op_driver.h"

#include <unistd.h>

#include <utility>

#include "lib/common/base/testing.h"
#include "lib/control/coord/governments.h"
#include "lib/control/task/task_session.h"

namespace cantle::client {

using base::Code;
namespace driver = proto::driver;

namespace {
constexpr base::Duration kTick = std::chrono::milliseconds(50);
constexpr base::Duration kMapTimeout = std::chrono::seconds(8);
constexpr base::Duration kOpChangeTimeout = std::chrono::seconds(12);
}  // namespace

std::string this_process() {
  char host[256] = "localhost";
  ::gethostname(host, sizeof host - 1);
  return std::string(host) + ":" + std::to_string(::getpid());
}

OpDriver::OpDriver(io::Loop& loop, MdClient& md, std::string table, model::AttemptId attempt, proto::OpKind kind,
                   OpDriverOptions options, OpDriverEvents events)
    : loop_(loop), md_(md), table_(std::move(table)), attempt_(attempt), kind_(kind), options_(options),
      events_(std::move(events)) {}

// A metadata server then sees that nobody drives the operation.
OpDriver::~OpDriver() { let_go(); }

void OpDriver::start() {
  timer_.start(kTick, kTick);
  if (!options_.drive || options_.without_task) return feed_later(driver::Begin{loop_.now()});
  tasks_.run(take(), [this](const base::Status&) { feed(driver::Begin{loop_.now()}); });
}

void OpDriver::abort(const std::string& reason) { feed(driver::AbortAsked{loop_.now(), reason}); }

void OpDriver::feed(driver::Input input) {
  inputs_.push_back(std::move(input));
  if (std::exchange(stepping_, true)) return;
  while (!inputs_.empty()) {
    const auto in = std::move(inputs_.front());
    inputs_.pop_front();
    for (const auto& e : machine_->step(in)) std::visit([&](const auto& x) { perform(x); }, e);
  }
  stepping_ = false;
}

void OpDriver::feed_later(driver::Input input) {
  loop_.defer(lifetime_.guard([this, input = std::move(input)] { feed(input); }));
}

void OpDriver::perform(const driver::Look& e) {
  tasks_.run(look(), [this, number = e.number](auto world) {
    if (world && events_.on_world) events_.on_world(*world);
    feed(driver::Looked{loop_.now(), number, std::move(world)});
  });
}

// A sync; then who lives, what was observed, and last the map, so that it is the newest of the three; and behind it the
// governments that the attempt waits for.
io::Task<proto::World> OpDriver::look() {
  coord::TaskSession reader(session());
  const auto& layout = md_.layout();
  proto::World world;
  CO_TRY(co_await reader.sync(layout.distributions()));
  CO_TRY_ASSIGN(const auto actives, co_await reader.child_values(layout.active()));
  for (const auto& [name, text] : actives)
    if (const auto active = coord::parse_active(text); active && active->role == coord::Role::partd)
      world.live.insert(model::ServerId{name});

  CO_TRY_ASSIGN(const auto tables, co_await reader.children(layout.distributions()));
  CO_TRY_ASSIGN(const auto distribution, coord::find_distribution(tables.names, table_));
  // Hints only (S33): the slow timer looks again anyway.
  watches_.get(session(), layout.config(distribution), [](auto&&) {});
  watches_.children(session(), layout.observed(distribution), [](auto&&) {});
  for (const auto& server : world.live) watches_.get(session(), layout.observed(distribution, server), [](auto&&) {});
  CO_TRY_ASSIGN(const auto reports, co_await reader.child_values(layout.observed(distribution)));
  for (const auto& [name, text] : reports)
    if (const auto observed = coord::parse_observed(text)) world.observed[model::ServerId{name}] = observed->txnseq;

  CO_TRY_ASSIGN(world.map,
                co_await io::await_result<MdClient::MapPtr>([&](auto done) { md_.get(table_, {}, kMapTimeout, done); }));

  const auto wanted = proto::governed_by(*world.map, attempt_);  // empty for a push table
  const auto read = [&](auto done) {
    coord::read_governments(session(), layout, coord::table_directory(table_), wanted, done);
  };
  CO_TRY_ASSIGN(auto governments, co_await io::await_result<coord::GovernmentsRead>(read));
  for (auto& [id, r] : governments) world.governments[id] = {std::move(r.government), r.version};
  co_return world;
}

void OpDriver::perform(const driver::Submit& e) {
  if (!options_.drive)
    return feed_later(driver::Changed{loop_.now(), e.number,
                                      base::fail(Code::unavailable, "left to the process running the operation")});
  if (options_.without_task) return send(e);
  if (task_session_ != 0 && task_session_ == session().session_id()) return send(e);
  tasks_.run(take(), [this, e](const base::Status& taken) {
    taken ? send(e) : feed(driver::Changed{loop_.now(), e.number, taken});
  });
}

io::Task<> OpDriver::take() {
  coord::TaskSession writer(session());
  const uint64_t under = session().session_id();
  const auto text = coord::task_text({this_process(), table_, std::string(proto::op_name(kind_))});
  const auto made = co_await writer.create(task(), text, coord::CreateMode::ephemeral);
  if (made) {
    task_session_ = under;
    co_return base::ok();
  }
  if (made.error().code != Code::exists) co_return base::fail(made.error());
  // Somebody drives it; or this is ours, and the answer to an earlier try was lost.
  const auto node = co_await writer.get(task());
  if (!node) co_return base::fail(Code::unavailable, node.error().text);
  if (node->stat.ephemeral_owner == session().session_id()) {
    task_session_ = session().session_id();
    co_return base::ok();
  }
  const auto other = coord::parse_task(node->value);
  co_return base::fail(Code::unavailable, (other ? other->driver : "another process") + " is running the operation");
}

void OpDriver::send(const driver::Submit& e) {
  CRASH_POINT("driver.before_change");
  md_.change({table_, {e.operation}}, kOpChangeTimeout, lifetime_.guard([this, number = e.number](const auto& reply) {
    CRASH_POINT("driver.change_answered");
    feed(driver::Changed{loop_.now(), number, reply ? base::ok() : base::Status(base::fail(reply.error()))});
  }));
}

void OpDriver::perform(const driver::Waiting& e) {
  if (events_.on_waiting) events_.on_waiting(e);
}

void OpDriver::perform(const driver::Ended& e) {
  timer_.stop();
  let_go();
  if (events_.on_ended) events_.on_ended(e);
}

void OpDriver::let_go() {
  if (std::exchange(task_session_, 0) == 0) return;
  session().remove(task(), coord::kAnyVersion, [](base::Status) {});
}

}  // namespace cantle::client
