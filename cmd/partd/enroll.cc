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
  tasks_.run<Answer>(std::bind_front(&Enrollment::attempt, this), [this](base::Result<Answer> answer) {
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

base::Result<Enrollment::Answer> Enrollment::attempt(io::Task& task) {
  coord::TaskSession session(task, session_);
  const auto path = layout_.info(spec_.server);
  TRY(session.sync(path));
  const auto node = session.get(path);
  if (!node && node.error().code != Code::not_found) return base::fail(node.error());
  const auto stored = node ? coord::parse_info(node->value) : coord::NodeInfo{};
  if (!stored) return give_up({Code::identity, "nodes/info/" + spec_.server.name + ": " + stored.error().text});

  Answer found{stored->number};
  if (spec_.first_start || found.number.value == 0) {
    TRY_ASSIGN(found, find_event(task));
  }
  if (found.number.value == 0) {
    if (found.known_name) TRY(ask_for_name(task));
    TRY_ASSIGN(found.number, arrive(task));
  }
  if (const auto check = std::exchange(spec_.before_write, nullptr))
    task.wait([&](const auto& proceed) { check(found.number, proceed); });

  auto info = *stored;  // flags that an operator set stay
  info.role = coord::Role::partd;
  info.number = found.number;
  if (!info.rack_set) info.rack = spec_.rack;
  info.host = spec_.host;
  if (!info.weight_set) info.weight = spec_.weight;
  if (!node)
    TRY(session.create(path, coord::info_text(info)));
  else if (info != *stored)
    TRY(session.set(path, coord::info_text(info), node->stat.version));
  return found;
}

// Looks through all arrivals: for the one that this data directory made in a try whose answer was lost, and for
// those of other directories under the same name.
base::Result<Enrollment::Answer> Enrollment::find_event(io::Task& task) {
  coord::TaskSession session(task, session_);
  const auto events = session.children(layout_.arrivals());
  if (!events && events.error().code == Code::not_found)
    return give_up({Code::identity,
                    "no cluster at " + layout_.root() +
                        "; create it with zkctl init, or use zkctl rebuild if its coordination data was lost"});
  if (!events) return base::fail(events.error());
  Answer found;
  for (const auto& name : events->names) {
    const auto path = layout_.arrivals() + "/" + name;
    const auto node = session.get(path);
    if (!node && node.error().code == Code::not_found) continue;
    if (!node) return base::fail(node.error());
    const auto event = coord::parse_arrival(node->value);
    if (!event || event->server != spec_.server || event->kind != coord::Arrival::Kind::arrival) continue;
    if (event->instance != spec_.instance)
      found.known_name = true;
    else if (const auto number = coord::sequence_of(path); number && *number != 0)
      found.number = {*number};
  }
  return found;
}

base::Status Enrollment::ask_for_name(io::Task& task) {
  if (!spec_.may_take_name) return base::ok();
  auto status = task.await<base::Status>(spec_.may_take_name);
  if (status) return status;
  if (status.error().code == Code::identity) return give_up(status.error());
  base::log(base::Level::warn, "name", {{"server", spec_.server.name}, {"waits", to_string(status.error())}});
  return status;
}

// After a failure the event may exist all the same; the next attempt looks for it.
base::Result<model::ServerNumber> Enrollment::arrive(io::Task& task) {
  coord::TaskSession session(task, session_);
  coord::Arrival event;
  event.server = spec_.server;
  event.instance = spec_.instance;
  event.rack = spec_.rack;
  event.weight = spec_.weight;
  for (;;) {
    event.at_ms = loop_.wall_ms();
    TRY_ASSIGN(const auto path, session.create(layout_.arrival_prefix(), coord::arrival_text(event),
                                               coord::CreateMode::persistent_sequential));
    const auto number = coord::sequence_of(path);
    if (!number) return give_up({Code::faulted, number.error().text});
    if (*number == 0) continue;  // 0 means "none": the cluster's first server arrives twice
    base::log(base::Level::notice, "arrived", {{"server", spec_.server.name}, {"number", *number}});
    return model::ServerNumber{*number};
  }
}

}  // namespace cantle::partd
