#include "cmd/partd/enroll.h"

#include <chrono>
#include <utility>

#include "lib/common/base/log.h"
#include "lib/control/task/task_session.h"
#include "lib/common/io/loop.h"

namespace cantle::partd {

using base::Code;

namespace {
constexpr base::Duration kRetry = std::chrono::milliseconds(300);
}

Enrollment::Enrollment(io::Loop& loop, coord::Session& session, coord::Layout layout, EnrollSpec spec, Done done)
    : loop_(loop),
      session_(session),
      layout_(std::move(layout)),
      spec_(std::move(spec)),
      done_(std::move(done)),
      retry_(loop, [this] { begin(); }) {}

void Enrollment::begin() {
  if (running_ || over_) return;
  running_ = true;
  tasks_.run(attempt(), [this](base::Result<Answer> answer) {
    running_ = false;
    if (!answer && !over_) return retry_.start(kRetry);
    over_ = true;
    done_(std::move(answer));
  });
}

// Marks an error as final. After any other error, the attempt is repeated.
std::unexpected<base::Error> Enrollment::give_up(base::Error error) {
  over_ = true;
  return base::fail(std::move(error));
}

io::Task<Enrollment::Answer> Enrollment::attempt() {
  coord::TaskSession session(session_);
  const auto path = layout_.info(spec_.server);
  CO_TRY(co_await session.sync(path));
  const auto node = co_await session.get(path);
  if (!node && node.error().code != Code::not_found) co_return base::fail(node.error());
  const auto stored = node ? coord::parse_info(node->value) : coord::NodeInfo{};
  if (!stored) co_return give_up({Code::identity, "nodes/info/" + spec_.server.name + ": " + stored.error().text});

  Answer found{stored->number};
  if (spec_.first_start || found.number.value == 0) {
    CO_TRY_ASSIGN(found, co_await find_event());
  }
  if (found.number.value == 0) {
    if (found.known_name) CO_TRY(co_await ask_for_name());
    CO_TRY_ASSIGN(found.number, co_await arrive());
  }
  if (const auto check = std::exchange(spec_.before_write, nullptr))
    co_await io::wait([&](const auto& proceed) { check(found.number, proceed); });

  auto info = *stored;  // flags that an operator set stay
  info.role = coord::Role::partd;
  info.number = found.number;
  if (!info.rack_set) info.rack = spec_.rack;
  info.host = spec_.host;
  if (!info.weight_set) info.weight = spec_.weight;
  if (!node)
    CO_TRY(co_await session.create(path, coord::info_text(info)));
  else if (info != *stored)
    CO_TRY(co_await session.set(path, coord::info_text(info), node->stat.version));
  co_return found;
}

// Looks through all arrivals: for the one that this data directory made in a try whose answer was lost, and for
// those of other directories under the same name.
io::Task<Enrollment::Answer> Enrollment::find_event() {
  coord::TaskSession session(session_);
  const auto events = co_await session.children(layout_.arrivals());
  if (!events && events.error().code == Code::not_found)
    co_return give_up({Code::identity,
                    "no cluster at " + layout_.root() +
                        "; create it with zkctl init, or use zkctl rebuild if its coordination data was lost"});
  if (!events) co_return base::fail(events.error());
  Answer found;
  for (const auto& name : events->names) {
    const auto path = layout_.arrivals() + "/" + name;
    const auto node = co_await session.get(path);
    if (!node && node.error().code == Code::not_found) continue;
    if (!node) co_return base::fail(node.error());
    const auto event = coord::parse_arrival(node->value);
    if (!event || event->server != spec_.server || event->kind != coord::Arrival::Kind::arrival) continue;
    if (event->instance != spec_.instance)
      found.known_name = true;
    else if (const auto number = coord::sequence_of(path); number && *number != 0)
      found.number = {*number};
  }
  co_return found;
}

io::Task<> Enrollment::ask_for_name() {
  if (!spec_.may_take_name) co_return base::ok();
  auto status = co_await io::await_result(spec_.may_take_name);
  if (status) co_return status;
  if (status.error().code == Code::identity) co_return give_up(status.error());
  base::log(base::Level::warn, "name", {{"server", spec_.server.name}, {"waits", to_string(status.error())}});
  co_return status;
}

// After a failure the event may exist all the same; the next attempt looks for it.
io::Task<model::ServerNumber> Enrollment::arrive() {
  coord::TaskSession session(session_);
  coord::Arrival event;
  event.server = spec_.server;
  event.instance = spec_.instance;
  event.rack = spec_.rack;
  event.weight = spec_.weight;
  for (;;) {
    event.at_ms = loop_.wall_ms();
    CO_TRY_ASSIGN(const auto path, co_await session.create(layout_.arrival_prefix(), coord::arrival_text(event),
                                               coord::CreateMode::persistent_sequential));
    const auto number = coord::sequence_of(path);
    if (!number) co_return give_up({Code::faulted, number.error().text});
    if (*number == 0) continue;  // 0 means "none": the cluster's first server arrives twice
    base::log(base::Level::notice, "arrived", {{"server", spec_.server.name}, {"number", *number}});
    co_return model::ServerNumber{*number};
  }
}

}  // namespace cantle::partd
