#include "lib/control/coord/registration.h"

#include <utility>

#include "lib/common/base/lifetime.h"
#include "lib/common/base/log.h"
#include "lib/common/coord/layout.h"
#include "lib/common/io/task.h"

namespace cantle::coord {

using base::Code;
using base::Duration;
using base::Level;
using base::Result;
using namespace std::chrono_literals;

namespace {
constexpr Duration kRetry = 200ms;  // after an error; and half of it again at random
}  // namespace

struct Registration::Impl {
  struct Entry {
    std::string value;
    bool ours = false;
    bool displaced = false;  // somebody else's, whom we do not fight
    bool busy = false;       // a look is under way
    bool again = false;      // and another one is due
    bool watched = false;
    bool retrying = false;
  };
  Session& session;
  Timers& timers;
  base::Random& random;
  model::Incarnation incarnation;
  std::string instance;
  std::map<std::string, Entry> entries;
  std::function<void(bool)> changed;
  std::function<void(const std::string&)> displaced;
  bool started = false, stopped = false;
  bool told = false;  // what `changed` heard last
  bool new_session = false;
  io::Tasks tasks;
  base::Lifetime lifetime;  // of timers and watches; withdraw() ends it

  Impl(Session& s, Timers& t, base::Random& r, model::Incarnation i, std::string name)
      : session(s), timers(t), random(r), incarnation(i), instance(std::move(name)) {}

  Duration jitter(Duration upto) {
    return Duration(static_cast<int64_t>(random.below(static_cast<uint64_t>(std::max<int64_t>(upto.count(), 1)))));
  }

  bool complete() const {
    for (const auto& [path, entry] : entries)
      if (!entry.ours) return false;
    return started && !entries.empty();
  }

  void tell() {
    if (complete() == told) return;
    told = !told;
    if (changed) changed(told);
  }

  void check_all() {
    for (auto& [path, entry] : entries) check(path);
  }

  void patrol() {
    const auto round = session.timeout();
    timers.after(round - round / 8 + jitter(round / 4), lifetime.guard([this] {
      check_all();
      patrol();
    }));
  }

  void retry(const std::string& path) {
    if (std::exchange(entries[path].retrying, true)) return;
    timers.after(kRetry + jitter(kRetry / 2), lifetime.guard([this, path] {
      entries[path].retrying = false;
      check(path);
    }));
  }

  void check(const std::string& path) {
    auto& entry = entries[path];
    if (!started || stopped || !session.connected()) return;
    if (std::exchange(entry.busy, true)) {
      entry.again = true;
      return;
    }
    tasks.run(repair(path, entry), [this, path, &entry](const Result<Found>& found) { ended(path, entry, found); });
  }

  struct Found {
    bool check_again = false;  // only the znode says whose it is, so every change is followed by a read
    std::string stranger{};    // who holds the znode, if we must not replace it
  };

  // Reads the znode, and creates, updates or replaces it if necessary.
  io::Task<Found> repair(std::string path, Entry& entry) {
    Watch watch;
    if (!std::exchange(entry.watched, true))
      watch = lifetime.guard([this, path, &entry] {
        entry.watched = false;
        check(path);
      });
    const auto asked_for = session.session_id();
    const auto node = co_await io::await_result<Node>([&](auto done) { session.get(path, watch, done); });
    if (!node) entry.watched = false;  // a read that fails sets none
    if (!node && node.error().code != Code::not_found) co_return base::fail(node.error());
    if (session.session_id() != asked_for) co_return Found{.check_again = true};

    entry.ours = node && node->stat.ephemeral_owner == asked_for;
    if (entry.ours) {
      entry.displaced = false;
      if (node->value == entry.value) co_return Found{};
      const auto set =
          co_await io::await_result<Stat>([&](auto done) { session.set(path, entry.value, node->stat.version, done); });
      if (!set && set.error().code == Code::unavailable) co_return base::fail(set.error());
      co_return Found{.check_again = true};
    }
    if (node) {
      if (const auto who = stranger(path, *node); !who.empty()) co_return Found{.stranger = who};
      const auto removed =
          co_await io::await_result([&](auto done) { session.remove(path, node->stat.version, done); });
      if (!removed && removed.error().code == Code::unavailable) co_return base::fail(removed.error());
    }
    const auto made = co_await io::await_result<std::string>(
        [&](auto done) { session.create(path, entry.value, CreateMode::ephemeral, done); });
    if (!made && made.error().code != Code::exists && made.error().code != Code::outcome_unknown)
      co_return base::fail(made.error());
    co_return Found{.check_again = true};
  }

  void ended(const std::string& path, Entry& entry, const Result<Found>& found) {
    if (!found && found.error().code != Code::unavailable && found.error().code != Code::outcome_unknown)
      base::log(Level::warn, "coord.register", {{"path", path}, {"error", base::to_string(found.error())}});
    const bool taken = found && !found->stranger.empty();
    const bool newly_taken = taken && !std::exchange(entry.displaced, true);
    if (newly_taken) base::log(Level::error, "coord.displaced", {{"by", found->stranger}});
    entry.busy = false;
    tell();
    if (std::exchange(entry.again, false)) check(path);
    if (found && found->check_again) check(path);
    if (!found || taken) retry(path);
    if (newly_taken && displaced) displaced(found->stranger);
  }

  // Another session's. Empty: of a life before, ours to replace (R26); otherwise who it is.
  std::string stranger(const std::string& path, const Node& node) const {
    const auto lines = Lines::parse(node.value);
    const auto theirs = lines.number_or("incarnation", 0);
    if (theirs && *theirs > incarnation.value)
      return path + ": incarnation " + std::to_string(*theirs) + ", ours is " + to_string(incarnation);
    const auto name = lines.get("instance");
    if (!name.empty() && !instance.empty() && name != instance)
      return path + ": another data directory, " + lines.get("tcp", lines.get("unix"));
    for (const auto& [other, entry] : entries)
      if (entry.displaced && other != path) return path + ": displaced together with " + other;
    return "";
  }

  void session_began() {
    if (!std::exchange(new_session, false)) return check_all();
    // Everybody lost their session when the service was away: not all at once (S35).
    timers.after(jitter(session.timeout() / 8), lifetime.guard([this] { check_all(); }));
  }

  void session_ended() {
    new_session = true;
    for (auto& [path, entry] : entries) entry.ours = entry.watched = false;
    tell();
  }

  io::Task<> remove_own(std::vector<std::string> paths) {
    for (const auto& path : paths) {
      const auto node = co_await io::await_result<Node>([&](auto done) { session.get(path, nullptr, done); });
      if (!node || node->stat.ephemeral_owner != session.session_id()) continue;
      (void)co_await io::await_result([&](auto done) { session.remove(path, node->stat.version, done); });
    }
    co_return base::ok();
  }
};

Registration::Registration(Session& session, Timers& timers, base::Random& random, model::Incarnation incarnation,
                           std::string instance)
    : impl_(std::make_unique<Impl>(session, timers, random, incarnation, std::move(instance))) {}
Registration::~Registration() = default;

void Registration::keep(std::string path, std::string value) {
  auto& entry = impl_->entries[path];
  entry.value = std::move(value);
  if (!impl_->started) return;
  impl_->tell();
  impl_->check(path);
}

void Registration::start() {
  if (std::exchange(impl_->started, true)) return;
  impl_->patrol();
  impl_->check_all();
}

void Registration::on_event(Event event) {
  if (event == Event::connected) impl_->session_began();
  if (event == Event::expired) impl_->session_ended();
}

bool Registration::registered() const { return impl_->complete(); }
void Registration::on_change(std::function<void(bool)> fn) { impl_->changed = std::move(fn); }
void Registration::on_displaced(std::function<void(const std::string&)> fn) { impl_->displaced = std::move(fn); }

void Registration::withdraw(std::function<void()> done) {
  if (!std::exchange(impl_->stopped, true)) impl_->tasks.cancel();
  impl_->lifetime.end();
  std::vector<std::string> paths;
  for (const auto& [path, entry] : impl_->entries) paths.insert(paths.begin(), path);
  impl_->tasks.run(impl_->remove_own(std::move(paths)), [done = std::move(done)](const base::Status&) { done(); });
}

}  // namespace cantle::coord
