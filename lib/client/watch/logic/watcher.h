// Watcher: the client side of a watch. It keeps a position for each key range, chooses the server to poll for it and
// turns replies into events.
//
// Use
//   Report results with on_map() and on_reply(), and take events with next(). After any of these, and at
//   Effects::wake_at, call step() and perform its effects.
//
// Invariants
//   * The ranges are adjacent and cover the watched keys. Each is in at most one poll.
//   * A position advances only as next() returns events, so cursor() neither skips nor repeats one.
//   * A server has at most one poll, in flight or unconsumed.
//   * No event is returned until every range has a starting LSN.
//   * The first `synced` event of a watch with contents or a cursor follows every write acknowledged before its start.
//   * All events are from one timeline.
#pragma once

#include <deque>
#include <map>
#include <set>

#include "lib/client/watch/logic/cursor.h"
#include "lib/common/model/map/metadata.h"
#include "lib/common/model/messages/watch_messages.h"
#include "lib/common/model/watch_event.h"

namespace cantle::proto::watch {

constexpr base::Duration kPollWait = std::chrono::seconds(3);
constexpr base::Duration kPollTimeout = kPollWait + std::chrono::seconds(2);

struct Send {
  model::ServerId to;
  model::WatchRequest request;
};

struct Effects {
  std::vector<Send> polls;       // call on_reply() for each within kPollTimeout
  std::vector<Send> interrupts;  // ignore their replies
  bool fetch_map = false;        // call on_map()
  std::optional<base::Instant> wake_at;
};

class Watcher {
 public:
  using MapPtr = std::shared_ptr<const model::Metadata>;

  // `id` is random and not 0.
  Watcher(uint64_t id, std::string table, model::WatchOptions options);

  Effects step(base::Instant now);
  // `servers`: all live partition servers. A former replica may have history that the current ones lack.
  void on_map(const base::Result<MapPtr>& map, std::vector<model::ServerId> servers, base::Instant now);
  void on_reply(const model::ServerId& from, base::Result<model::WatchReply> reply, base::Instant now);

  base::Result<std::optional<model::WatchEvent>> next();
  std::string cursor() const;
  // Ends the waiting polls, and returns another `synced` event when every range has caught up again.
  void resync();
  // The routing keys whose changes it could still miss, because they have no starting LSN yet. None after an error.
  std::vector<model::Interval> unstarted() const;
  void fail(base::Error error) { error_ = std::move(error); }
  // Requests that end the waiting polls. Ignore their replies.
  std::vector<Send> interrupt_polls();
  // Quorum tables: whether next() has returned all changes of the key up to this LSN.
  bool has_passed(std::string_view key, model::Lsn lsn) const;

 private:
  // The failures of a range since it last advanced. A round asks each candidate server once.
  struct Retry {
    std::set<model::ServerId> tried;  // in this round
    bool unreachable = false;         // one of them did not answer
    std::optional<base::Error> lost;  // one of them reported FEED_LOST
    base::Duration spent{};           // excludes the time in which the consumer was paused
    base::Instant at{};
    std::optional<base::Error> full{};  // a server of this round reported OVERLOADED
  };
  // A range has reached the end of its log at `lsn`, but locks from up to there remain.
  struct LockWait {
    model::Lsn lsn;
    base::Instant since;
  };
  struct Range {
    model::WatchPosition position;
    model::ServerId server;
    std::optional<model::PartitionId> caught_up;  // according to the last result
    bool synced = false;                          // has caught up at least once
    bool polled = false;
    Retry retry;
    std::optional<LockWait> lock_wait{};
    std::string delivered{};  // position.scan after the last selected key; no selected key lies between the two
  };
  struct Poll {
    std::vector<Range*> ranges;
    base::Instant sent{}, received{};
    bool interruptible = false;
    base::Result<model::WatchReply> reply;
    size_t result = 0, change = 0;  // the next to consume
  };

  base::Status resume();
  void start();
  Range& add_range(model::WatchPosition position);
  bool started() const;
  Cursor positions() const;
  Send begin_poll(const model::ServerId& server, std::vector<Range*> ranges, base::Instant now);
  model::WatchRequest request() const;

  std::optional<model::WatchEvent> consume(Poll& poll);
  std::optional<model::WatchEvent> take_change(Range& range, model::WatchChange& change);
  bool superseded(const model::WatchChange& change);
  void narrow(Range& range, const std::string& end);
  void take_result(Range& range, model::WatchResult& result, const Poll& poll);
  void reach_end(Range& range, std::optional<model::Lsn> lock_lsn, base::Instant now);
  void coalesce();

  std::vector<model::ServerId> candidates(const Range& range) const;
  void failed(Range& range, const base::Error& error, const Poll& poll);
  std::string place(const Range& range) const;
  base::Error lost(const Range& range, const base::Error& cause) const;
  void end_round(Range& range, const base::Error& error, base::Instant now);

  const uint64_t id_;
  const std::string table_;
  model::WatchOptions options_;
  model::TableUuid uuid_;
  model::Timeline timeline_;
  std::optional<base::Error> error_;

  MapPtr map_;
  std::vector<model::ServerId> servers_;
  bool map_wanted_ = true, fetching_ = false;
  base::Instant fetch_at_{};
  std::optional<base::Instant> began_;

  std::map<std::string, Range> ranges_;  // by first key
  std::map<model::ServerId, Poll> polls_;
  std::deque<model::ServerId> answered_;
  base::SeededRandom random_{id_};
  bool awaits_locks_ = options_.await_transactions && (options_.initial || !options_.from.empty());  // until synced
  bool synced_ = false, advanced_ = false, interrupt_ = false;
  // Push tables: the newest (version, deleted) returned for recent keys, by key hash.
  std::map<std::pair<uint64_t, uint64_t>, std::pair<model::Version, bool>> recent_;
};

}  // namespace cantle::proto::watch
