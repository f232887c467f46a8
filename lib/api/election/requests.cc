#include "lib/api/election/requests.h"

#include <functional>
#include <optional>
#include <utility>

#include "lib/api/convert.h"
#include "lib/client/cancellation.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/timer.h"

namespace cantle::api {
namespace {

// A watch of a hash table does not start while any partition is down.
constexpr base::Duration kLeaderPoll = std::chrono::seconds(1);

// Takes all events of the watch, and resets it if it has failed. Returns whether the record should be read again.
bool may_have_new_leader(std::optional<client::Watch>& watch, const Key& key, const Version& known) {
  bool due = false;
  auto next = watch->next();
  for (; next && *next; next = watch->next()) {
    const auto& event = **next;
    const auto leader = event.key == key.name ? proto::lock::parse_leader(event.value) : std::nullopt;
    due = due || event.type == model::WatchEvent::Type::synced || (leader && leader->token != known);
  }
  if (!next) watch.reset();
  return due;
}

// Reads the record once or, if it `waits`, until it has a new leader. A watch shows when to read again.
io::Task<NextLeader> read_leader(Session& session, const std::string& table, const Key& key, const Version& known,
                                 bool waits) {
  const auto cancellation = client::Cancellation::current();
  bool due = false;  // the record may have changed since the last read began
  std::optional<io::Wake> idle;
  const auto read_again = [&] {
    due = true;
    if (idle) (*idle)();
  };
  io::Timer poll(session.internal().loop(), read_again);
  if (waits) poll.start(kLeaderPoll, kLeaderPoll);
  std::optional<client::Watch> watch;
  const auto on_events = [&] {
    if (may_have_new_leader(watch, key, known)) read_again();
  };
  for (;; due = false) {
    const auto record = co_await io::await_value<Result<Record>>([&](const auto& done) {
      const client::Cancellation::Scope scope(cancellation);
      session.get(table, key, {.level = Level::linearizable}, done);
    });
    if (!record && record.error().code != ErrorCode::not_found && !(waits && is_outage(record.error().code)))
      co_return record.error();
    const auto leader = record ? proto::lock::parse_leader(record->value) : std::nullopt;
    if (leader && leader->token != known) co_return std::optional(Leader{leader->value, leader->token});
    if (!waits) co_return std::optional<Leader>();
    // By reference, because on_events() goes on after it has reset a failed watch.
    if (!watch) watch.emplace(session.internal(), table, model::WatchOptions{.prefix = key.name}, std::cref(on_events));
    if (!due) co_await io::wait([&](const io::Wake& wake) { idle.emplace(wake); });
  }
}

}  // namespace

io::Task<Result<Grant>> campaign(Session& session, std::shared_ptr<const std::atomic<bool>> cancelled, uint64_t id,
                                 std::string table, Key key, LockOptions options) {
  auto& loop = session.internal().loop();
  for (;;) {
    const auto began = loop.now();
    const auto grant = co_await io::await_value<Result<Grant>>(
        [&](const auto& done) { session.lock(cancelled, id, table, key, options, LockKind::election, done); });
    if (grant || !is_outage(grant.error().code)) co_return grant;
    if (*cancelled || session.locks().closing()) co_return Error{ErrorCode::cancelled, "the campaign was cancelled"};
    if (options.wait) *options.wait -= std::chrono::ceil<Duration>(loop.now() - began) + kElectionRetryPause;
    if (options.wait && *options.wait < Duration::zero()) co_return grant;
    co_await io::sleep(session.internal(), kElectionRetryPause);
  }
}

io::Task<NextLeader> next_leader(Session& session, std::string table, Key key, Version known, Duration wait) {
  if (session.locks().closing()) co_return Error{ErrorCode::cancelled, "the client is closed"};
  if (wait <= Duration::zero()) co_return co_await read_leader(session, table, key, known, /*waits=*/false);
  // These three keep the task alive, and the first to answer ends it. The client's loop runs until then.
  std::optional<io::Timer> deadline;
  std::shared_ptr<const LockSet::Cancel> closing;
  io::Tasks reading;
  co_return co_await io::await_result<NextLeader>([&](const auto& done) {
    deadline.emplace(session.internal().loop(), [done] { done(std::optional<Leader>()); }).start(to_internal(wait));
    closing = session.locks().on_close(done);
    reading.run(read_leader(session, table, key, known, /*waits=*/true), done);
  });
}

}  // namespace cantle::api
