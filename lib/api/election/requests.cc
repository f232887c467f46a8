#include "lib/api/election/requests.h"

#include <utility>

#include "lib/api/convert.h"
#include "lib/common/io/loop.h"

namespace cantle::api {
namespace {

// A watch of a hash table does not start while any partition is down.
constexpr base::Duration kLeaderPoll = std::chrono::seconds(1);

// Reads the record until it has a new leader. A watch shows when to read again. It owns itself until it has answered.
class LeaderWait : public std::enable_shared_from_this<LeaderWait> {
 public:
  LeaderWait(Session& session, std::string table, Key key, Version known, Callback<std::optional<Leader>> done)
      : session_(session),
        table_(std::move(table)),
        key_(std::move(key)),
        known_(std::move(known)),
        done_(std::move(done)) {}

  void start(Duration wait) {
    self_ = shared_from_this();
    if (wait > Duration::zero()) {
      auto& loop = session_.internal().loop();
      deadline_.emplace(loop, [this] { finish(std::optional<Leader>()); }).start(to_internal(wait));
      poll_.emplace(loop, [this] { read(); }).start(kLeaderPoll, kLeaderPoll);
      cancel_ = session_.locks().on_close([this](const Error& error) { finish(error); });
    }
    read();
  }

 private:
  void read() {
    changed_ = std::exchange(reading_, true);
    if (changed_) return;
    const client::Cancellation::Scope scope(cancellation_);
    session_.get(table_, key_, {.level = Level::linearizable},
                 [self = shared_from_this()](const Result<Record>& record) { self->on_record(record); });
  }

  void on_record(const Result<Record>& record) {
    reading_ = false;
    if (!done_) return;
    const bool waits = deadline_.has_value();
    if (!record && record.error().code != ErrorCode::not_found && !(waits && is_outage(record.error().code)))
      return finish(record.error());
    const auto leader = record ? proto::lock::parse_leader(record->value) : std::nullopt;
    if (leader && leader->token != known_) return finish(std::optional(Leader{leader->value, leader->token}));
    if (!waits) return finish(std::optional<Leader>());
    if (!watch_)
      watch_.emplace(session_.internal(), table_, model::WatchOptions{.prefix = key_.name}, [this] { on_events(); });
    if (changed_) read();
  }

  void on_events() {
    bool due = false;
    auto next = watch_->next();
    for (; next && *next; next = watch_->next()) {
      const auto& event = **next;
      const auto leader = event.key == key_.name ? proto::lock::parse_leader(event.value) : std::nullopt;
      due = due || event.type == model::WatchEvent::Type::synced || (leader && leader->token != known_);
    }
    if (!next) watch_.reset();
    if (due) read();
  }

  void finish(Result<std::optional<Leader>> result) {
    const auto self = std::exchange(self_, nullptr);
    cancel_.reset();
    watch_.reset();
    poll_.reset();
    deadline_.reset();
    std::exchange(done_, nullptr)(std::move(result));
  }

  Session& session_;
  const std::string table_;
  const Key key_;
  const Version known_;
  Callback<std::optional<Leader>> done_;
  const client::Cancellation cancellation_ = client::Cancellation::current();
  std::shared_ptr<LeaderWait> self_;
  std::shared_ptr<const LockSet::Cancel> cancel_;
  std::optional<client::Watch> watch_;
  std::optional<io::Timer> deadline_, poll_;
  bool reading_ = false, changed_ = false;  // the latter: during that read
};

}  // namespace

void campaign(Session& session, const std::shared_ptr<const std::atomic<bool>>& cancelled, uint64_t id,
              const std::string& table, const Key& key, const LockOptions& options, const Callback<Grant>& done) {
  auto& loop = session.internal().loop();
  const auto answered = [=, &session, &loop, began = loop.now()](const Result<Grant>& grant) {
    if (grant || !is_outage(grant.error().code)) return done(grant);
    if (*cancelled || session.locks().closing()) return done(Error{ErrorCode::cancelled, "the campaign was cancelled"});
    auto rest = options;
    if (rest.wait) *rest.wait -= std::chrono::ceil<Duration>(loop.now() - began) + kElectionRetryPause;
    if (rest.wait && *rest.wait < Duration::zero()) return done(grant);
    session.pause(kElectionRetryPause,
                  [=, &session](const Status&) { campaign(session, cancelled, id, table, key, rest, done); });
  };
  session.lock(cancelled, id, table, key, options, LockKind::election, answered);
}

void next_leader(Session& session, std::string table, Key key, Version known, Duration wait,
                 Callback<std::optional<Leader>> done) {
  if (session.locks().closing()) return done(Error{ErrorCode::cancelled, "the client is closed"});
  std::make_shared<LeaderWait>(session, std::move(table), std::move(key), std::move(known), std::move(done))
      ->start(wait);
}

}  // namespace cantle::api
