#include "cmd/mdserver/meta/op_runner.h"

#include "lib/common/base/log.h"
#include "lib/control/task/task_session.h"

namespace cantle::meta {

using namespace proto::driver;

namespace {
constexpr uint32_t kSubmitMs = 10000;
}

io::Task<ObservedBy> await_observed(Host& host, std::string distribution) {
  coord::TaskSession session(host.session());
  const auto directory = host.layout().observed(distribution);
  CO_TRY_ASSIGN(const auto servers, co_await session.children(directory));
  CO_TRY_ASSIGN(const auto reports, co_await session.child_values(directory, servers));
  ObservedBy observed;
  for (const auto& [name, text] : reports)
    if (const auto report = coord::parse_observed(text)) observed[model::ServerId{name}] = report->txnseq;
  co_return observed;
}

io::Task<> read_leader_records(Host& host, std::string distribution, coord::PartitionRegions wanted,
                               proto::World& world) {
  const auto read = [&](auto done) {
    coord::read_governments(host.session(), host.layout(), distribution, wanted, done);
  };
  CO_TRY_ASSIGN(auto governments, co_await io::await_result<coord::GovernmentsRead>(read));
  for (auto& [id, r] : governments) world.governments[id] = {std::move(r.government), r.version};
  co_return base::ok();
}

OpRunner::OpRunner(Host& host, TableAgent& agent, model::AttemptId attempt, proto::OpKind kind)
    : host_(host), agent_(agent), attempt_(attempt), kind_(kind), driver_(proto::make_driver(kind, attempt)) {}

void OpRunner::start() {
  phase_ = Phase::taking;
  session_ = host_.session().session_id();
  const coord::Task task{host_.self().name, agent_.name(), std::string(proto::op_name(kind_))};
  host_.session().create(
      host_.layout().op_task(attempt_), task_text(task), coord::CreateMode::ephemeral,
      lifetime_.guard([this](base::Result<std::string> made) {
        if (!made) {
          // Somebody else has it, or it is not known whether it is ours: then a later look tells, and an
          // ephemeral of this session that nobody drives is taken over with its name (Chores).
          phase_ = Phase::ended;
          return;
        }
        phase_ = Phase::driving;
        base::log(base::Level::notice, "driving", {{"table", agent_.name()}, {"attempt", to_string(attempt_)}});
        feed(Begin{now()});
      }));
}

void OpRunner::tick() {
  if (phase_ != Phase::driving) return;
  if (host_.session().session_id() != session_) {  // the task went with the session: whoever takes it now drives
    phase_ = Phase::ended;
    return;
  }
  feed(Tick{now()});
}

std::string OpRunner::waiting() const {
  if (phase_ == Phase::taking) return "claiming the task";
  std::string text = driver_->waiting().why;
  for (const auto& server : driver_->waiting().for_whom) text += " " + server.name;
  return text;
}

void OpRunner::feed(Input input) {
  inputs_.push_back(std::move(input));
  if (stepping_) return;
  stepping_ = true;
  while (!inputs_.empty() && phase_ == Phase::driving) {
    const auto in = std::move(inputs_.front());
    inputs_.pop_front();
    for (const auto& e : driver_->step(in)) std::visit([&](const auto& x) { perform(x); }, e);
  }
  stepping_ = false;
}

void OpRunner::perform(const Look& e) {
  tasks_.run(look(), [this, number = e.number](auto world) {
    feed(Looked{now(), number, std::move(world)});
  });
}

// Everything after a sync: who lives, TableConfig, what the servers observed.
io::Task<proto::World> OpRunner::look() {
  if (!co_await io::await_value<bool>([&](auto done) { host_.refresh_nodes(done); }))
    co_return base::fail(base::Code::unavailable, "nodes/active could not be read");
  CO_TRY_ASSIGN(const auto config,
                co_await io::await_value<proto::ConfigAnswer>([&](auto done) { agent_.read_config(done); }));
  if (!config) co_return base::fail(base::Code::no_such_table, "the table no longer exists");
  CO_TRY_ASSIGN(auto observed, co_await await_observed(host_, agent_.distribution()));
  const auto* file = agent_.current();
  if (file == nullptr)
    co_return base::fail(base::Code::unavailable, "the current METADATA file has not been fetched yet");
  proto::World world{file->map, std::move(observed), host_.nodes().partds};

  const auto wanted = proto::governed_by(*world.map, attempt_);  // empty for a push table
  CO_TRY(co_await read_leader_records(host_, agent_.distribution(), wanted, world));
  co_return world;
}

void OpRunner::perform(const Submit& e) {
  auto request = agent_.own_change({e.operation});
  request.deadline_ms = kSubmitMs;
  agent_.change(request, lifetime_.guard([this, number = e.number](base::Result<model::MdChangeReply> reply) {
    feed(Changed{now(), number, reply ? base::ok() : base::Status(base::fail(std::move(reply).error()))});
  }));
}

void OpRunner::perform(const Waiting&) {}

void OpRunner::perform(const Ended& e) {
  base::log(base::Level::notice, "driven",
            {{"table", agent_.name()},
             {"attempt", to_string(attempt_)},
             {"outcome", static_cast<int>(e.outcome)},
             {"reason", e.reason}});
  let_go();
}

void OpRunner::stop() {
  if (phase_ == Phase::driving) let_go();
}

void OpRunner::let_go() {
  phase_ = Phase::ended;
  host_.session().remove(host_.layout().op_task(attempt_), coord::kAnyVersion, [](base::Result<base::Nothing>) {});
}

}  // namespace cantle::meta
