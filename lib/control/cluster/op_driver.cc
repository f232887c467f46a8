#include "lib/control/cluster/op_driver.h"

#include <unistd.h>

#include <deque>
#include <utility>

#include "lib/common/base/testing.h"
#include "lib/control/coord/governments.h"
#include "lib/control/task/task_session.h"
#include "lib/common/coord/watch_set.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/timer.h"
#include "lib/control/proto/reshape/drivers.h"

namespace cantle::client {

using base::Code;
namespace driver = proto::driver;

namespace {
constexpr base::Duration kTick = std::chrono::milliseconds(50);
constexpr base::Duration kMapTimeout = std::chrono::seconds(8);
}  // namespace

std::string this_process() {
  char host[256] = "localhost";
  ::gethostname(host, sizeof host - 1);
  return std::string(host) + ":" + std::to_string(::getpid());
}

struct OpDriver::Core : std::enable_shared_from_this<OpDriver::Core> {
  Core(io::Loop& l, MdClient& m, std::string t, model::AttemptId a, std::unique_ptr<proto::DriverBase> d,
       OpDriverOptions o, OpDriverEvents e)
      : loop(l),
        md(m),
        table(std::move(t)),
        attempt(a),
        machine(std::move(d)),
        options(std::move(o)),
        events(std::move(e)),
        timer(l, [this] { feed(driver::Tick{loop.now()}); }) {}

  coord::Session& session() { return md.session(); }
  std::string task() const { return md.layout().op_task(attempt); }

  // A callback that does nothing once the driver is gone.
  template <class... Args, class Fn>
  std::function<void(Args...)> guarded(Fn fn) {
    return [weak = weak_from_this(), fn = std::move(fn)](Args... args) mutable {
      if (const auto self = weak.lock(); self && !self->gone) fn(*self, std::move(args)...);
    };
  }

  void feed(driver::Input input) {
    inputs.push_back(std::move(input));
    if (std::exchange(stepping, true)) return;
    const auto self = shared_from_this();
    while (!inputs.empty() && !gone) {
      auto in = std::move(inputs.front());
      inputs.pop_front();
      for (const auto& e : machine->step(in)) {
        if (gone) break;
        std::visit([&](const auto& x) { perform(x); }, e);
      }
    }
    stepping = false;
  }

  void perform(const driver::Look& e);
  void perform(const driver::Submit& e);
  void perform(const driver::Waiting& e) {
    if (events.on_waiting) events.on_waiting(e);
  }
  void perform(const driver::Ended& e);
  base::Result<proto::World> look(io::Task& fiber);
  base::Status take(io::Task& fiber);
  void send(const driver::Submit& e);
  void let_go();

  io::Loop& loop;
  MdClient& md;
  std::string table;
  model::AttemptId attempt;
  std::unique_ptr<proto::DriverBase> machine;
  OpDriverOptions options;
  OpDriverEvents events;
  io::Timer timer;
  std::deque<driver::Input> inputs;
  bool stepping = false, gone = false;
  coord::WatchSet watches{[this] { loop.defer(guarded<>([](Core& me) { me.feed(driver::Hint{me.loop.now()}); })); }};
  uint64_t task_session = 0;  // whose ephemeral stands
  io::Tasks tasks;
};

void OpDriver::Core::perform(const driver::Look& e) {
  tasks.run<proto::World>(std::bind_front(&Core::look, this),
                          guarded<base::Result<proto::World>>([number = e.number](Core& self, auto world) {
                            if (world && self.events.on_world) self.events.on_world(*world);
                            if (!self.gone) self.feed(driver::Looked{self.loop.now(), number, std::move(world)});
                          }));
}

// A sync; then who lives, what was observed, and last the map, so that it is the newest of the three; and behind it the
// governments that the attempt waits for.
base::Result<proto::World> OpDriver::Core::look(io::Task& fiber) {
  coord::TaskSession reader(fiber, session());
  const auto& layout = md.layout();
  proto::World world;
  TRY(reader.sync(layout.distributions()));
  TRY_ASSIGN(const auto actives, reader.child_values(layout.active()));
  for (const auto& [name, text] : actives)
    if (const auto active = coord::parse_active(text); active && active->role == coord::Role::partd)
      world.live.insert(model::ServerId{name});

  TRY_ASSIGN(const auto tables, reader.children(layout.distributions()));
  TRY_ASSIGN(const auto distribution, coord::find_distribution(tables.names, table));
  // Hints only (S33): the slow timer looks again anyway.
  watches.get(session(), layout.config(distribution), [](auto&&) {});
  watches.children(session(), layout.observed(distribution), [](auto&&) {});
  for (const auto& server : world.live) watches.get(session(), layout.observed(distribution, server), [](auto&&) {});
  TRY_ASSIGN(const auto reports, reader.child_values(layout.observed(distribution)));
  for (const auto& [name, text] : reports)
    if (const auto observed = coord::parse_observed(text)) world.observed[model::ServerId{name}] = observed->txnseq;

  TRY_ASSIGN(world.map,
             fiber.await<base::Result<MdClient::MapPtr>>([&](auto done) { md.get(table, {}, kMapTimeout, done); }));

  const auto wanted = proto::governed_by(*world.map, attempt);  // empty for a push table
  const auto read = [&](auto done) {
    coord::read_governments(session(), layout, coord::table_directory(table), wanted, done);
  };
  TRY_ASSIGN(auto governments, fiber.await<base::Result<coord::GovernmentsRead>>(read));
  for (auto& [id, r] : governments) world.governments[id] = {std::move(r.government), r.version};
  return world;
}

void OpDriver::Core::perform(const driver::Submit& e) {
  if (!options.drive)
    return loop.defer(guarded<>([number = e.number](Core& self) {
      self.feed(driver::Changed{self.loop.now(), number,
                                base::fail(Code::unavailable, "left to the process running the operation")});
    }));
  if (options.without_task) return send(e);
  if (task_session != 0 && task_session == session().session_id()) return send(e);
  tasks.run(std::bind_front(&Core::take, this), guarded<base::Status>([e](Core& self, base::Status taken) {
    if (taken) return self.send(e);
    self.feed(driver::Changed{self.loop.now(), e.number, taken});
  }));
}

base::Status OpDriver::Core::take(io::Task& fiber) {
  coord::TaskSession writer(fiber, session());
  const uint64_t under = session().session_id();
  const auto text = coord::task_text({options.who, table, options.what});
  const auto made = writer.create(task(), text, coord::CreateMode::ephemeral);
  if (made) {
    task_session = under;
    return base::ok();
  }
  if (made.error().code != Code::exists) return base::fail(made.error());
  // Somebody drives it; or this is ours, and the answer to an earlier try was lost.
  const auto node = writer.get(task());
  if (!node) return base::fail(Code::unavailable, node.error().text);
  if (node->stat.ephemeral_owner == session().session_id()) {
    task_session = session().session_id();
    return base::ok();
  }
  const auto other = coord::parse_task(node->value);
  return base::fail(Code::unavailable, (other ? other->driver : "another process") + " is running the operation");
}

void OpDriver::Core::send(const driver::Submit& e) {
  CRASH_POINT("driver.before_change");
  ChangeSpec spec;
  spec.table = table;
  spec.operations = {e.operation};
  md.change(std::move(spec), options.change_timeout,
            guarded<base::Result<model::MdChangeReply>>([number = e.number](Core& self, auto reply) {
              CRASH_POINT("driver.change_answered");
              self.feed(driver::Changed{self.loop.now(), number,
                                        reply ? base::ok() : base::Status(base::fail(reply.error()))});
            }));
}

void OpDriver::Core::perform(const driver::Ended& e) {
  timer.stop();
  let_go();
  if (events.on_ended) events.on_ended(e);
}

void OpDriver::Core::let_go() {
  if (std::exchange(task_session, 0) == 0) return;
  session().remove(task(), coord::kAnyVersion, [](base::Status) {});
}

OpDriver::OpDriver(io::Loop& loop, MdClient& md, std::string table, model::AttemptId attempt,
                   std::unique_ptr<proto::DriverBase> driver, OpDriverOptions options, OpDriverEvents events)
    : core_(std::make_shared<Core>(loop, md, std::move(table), attempt, std::move(driver), std::move(options),
                                   std::move(events))) {}

OpDriver::~OpDriver() {
  core_->gone = true;
  core_->tasks.cancel();
  core_->timer.stop();
  core_->let_go();  // detached: a metadata server sees that nobody drives it
}

void OpDriver::start() {
  core_->timer.start(kTick, kTick);
  const auto begin = [](OpDriver::Core& self) { self.feed(driver::Begin{self.loop.now()}); };
  if (!core_->options.drive || core_->options.without_task) return core_->loop.defer(core_->guarded<>(begin));
  core_->tasks.run(std::bind_front(&Core::take, core_.get()),
                   core_->guarded<base::Status>([begin](Core& self, base::Status) { begin(self); }));
}

void OpDriver::abort(const std::string& reason) { core_->feed(driver::AbortAsked{core_->loop.now(), reason}); }

}  // namespace cantle::client
