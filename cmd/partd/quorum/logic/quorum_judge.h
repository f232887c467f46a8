// Judge: says of each write to a quorum table's partition what it comes to, at its leader, before it goes into the log
// (design/replication.md, "Exactly once" and "the write pipeline", point 1).
//
// Writes are judged in the order of the log, against the log's end: what is committed, as the store shows it, and over
// that what was judged before and is not committed yet, which is remembered here. The log carries what comes out:
// records with resulting values, and whose write it was; never conditions.
//
// Use
//   Judge judge({value, series, log_time});          // the store, as functions
//   auto verdict = judge.judge(write, epoch, first); // `first`: the LSN that a record would have
//     NewWrite: append its records at `first`; when the outcome's LSN is committed, answer the outcome, or `refused`
//     Repeat: answer the outcome once `after` is committed (0: now), and say that it is a repeat
//     Refusal: answer the error once `after` is committed (0: now)
//   judge.cut(first);        // what was judged from this LSN on did not get into the log
//   judge.committed(lsn);    // the store shows all up to there: it is forgotten here
//   judge.reset();           // the leadership is over
//
// Begin, in each epoch, when the leader serves. What was in the log before must be shown by the store: until
// committed() has said so, every write is refused, to be tried again.
//
// Invariants
//   * A verdict is what the same write would get if everything before it in the log had been committed.
//   * `after` is the highest LSN that is not known as committed and was judged by; a NewWrite's own LSN is above all
//   it
//     was judged by. So no answer, a refusal neither, tells of anything that may still be lost (S24).
//   * Of a client's number there is one NewWrite: a repeat gets its outcome, while it is under way and after. It is not
//     written again below the client's window (SERIES_OLD), nor when it may have been forgotten (SERIES_EXPIRED).
//   * An expired record counts as absent. Every write of its key first logs its expiry, even if the write then fails.
//     A watch therefore sees the expiry, and a leader with a slower clock cannot find the record again.
//   * What a Refusal says did not happen.
//   * No write gets into the log while a transaction has a lock on one of its keys.
//   * Memory is bounded by kPendingMax and kWindowsMax; in a leader its bound on uncommitted bytes comes first.
//   * A client's window is asked for once, and followed from then on (quorum_windows.h): what it has of a number may be
//     remembered for kWindowSlackMs of log time longer than the store does, never shorter.
//
// While it judges, the store shows what committed() was told, not less, and not more. Cut or reset, what waits for an
// `after` that is gone is judged again, or, when the leadership is over, answered NOT_LEADER (a Refusal: it did not
// happen) or OUTCOME_UNKNOWN (a Repeat).
//
// Threads: one at a time. Units: bytes; milliseconds of log time.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "lib/common/base/footprint.h"
#include "lib/common/base/result.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/model/record.h"
#include "lib/common/model/series.h"
#include "cmd/partd/quorum/logic/quorum_locks.h"
#include "cmd/partd/quorum/logic/quorum_windows.h"

namespace cantle::proto::quorum {

constexpr size_t kPendingMax = size_t{64} << 20;  // bytes of what is judged and not committed
constexpr size_t kPendingCost = 256;              // that a record takes besides its key and value
constexpr uint32_t kPendingRetryMs = 20;
constexpr uint64_t kWindowSlackMs =
    1000;  // of log time between two committed(): beyond that windows are asked for again

// What is committed. Views are good until the next call.
struct HeldValue {
  model::Version version;
  std::string_view value;
  base::WallMs expires_ms = 0;
};
struct CommittedState {
  std::function<base::Result<std::optional<HeldValue>>(std::string_view key)> value;  // nothing: not there, or deleted
  std::function<base::Result<model::ClientSeries>(uint64_t client)> series;
  std::function<uint64_t()> log_time;         // ms, through what is shown
  std::function<base::WallMs()> wall_time{};  // called only for records with a TTL
  std::function<std::span<const model::TxnEntry>(std::string_view key)> locks{};
  std::function<uint64_t()> fence{};
  // At least the LSN of the key's last put or delete, if that was during this leadership.
  std::function<base::Result<model::Lsn>(std::string_view key)> last_write{};
  model::PartitionId partition{};
  std::function<void(const model::PartitionId&)> stamp_issued{};  // for an absent key; optional
  std::function<bool()> is_redis_table{}, is_hash_table{};
  // False if the key certainly has no expired record, which saves a put or delete from reading it. Unset: always false.
  std::function<bool(std::string_view key)> may_have_expired{};
};

// A request whose fields were checked (lib/wire/client_request.h).
struct Write {
  model::WriteKind kind = model::WriteKind::write;
  std::span<const model::WriteOp> ops;  // 1 or more, with different keys; of cas, append and incr 1
  model::ExpectView expect{};           // cas; empty: no condition
  int64_t by = 1;                       // incr
  uint64_t client = 0, series = 0;      // 0: it does not say whose it is
  uint64_t age_ms = 0;                  // since it was first sent
  uint64_t ttl_ms = 0;                  // 0: none
  bool keep_ttl = false;                // cas: an existing record keeps its expiry time
  bool keep_value = false;              // cas: write the existing value again; needs expect.present
  uint64_t writer = 0;                  // the closed fence that it names
  bool guarded = false;                 // cas: refuse to compare with an encoded Redis value
};

struct NewWrite {
  std::vector<model::RecordView> records;  // with versions; views are good until the next call
  model::WriteOutcome outcome;
  // A cas that was sent before, and whose condition does not hold now. Its one record changes nothing, and keeps what
  // was sent before from finding it true later. Also set if the records only delete expired ones.
  std::optional<base::Error> refused{};
};
struct Repeat {
  model::WriteOutcome outcome;
  model::Lsn after;
  std::optional<base::WallMs> expires_ms{};  // of an incr, append or cas whose record is still the key's newest
};
// What a request has to wait for: the lock of `attempt`, unless one of the later fields is set.
struct Blocker {
  std::string key;
  model::AttemptId attempt;
  std::optional<uint64_t> reservation{};
  std::optional<model::Lsn> uncommitted{};
  bool is_lock() const { return !reservation && !uncommitted; }
};
struct Refusal {
  base::Error error;
  model::Lsn after;
  std::optional<Blocker> blocker{};  // judge the write again when this lock is gone
};
using Verdict = std::variant<NewWrite, Repeat, Refusal>;

class Judge {
 public:
  explicit Judge(CommittedState state) : state_(std::move(state)) {}

  // `first` is above all LSNs that were judged and not cut. Another epoch comes after a reset().
  Verdict judge(const Write& write, model::Epoch epoch, model::Lsn first);
  void cut(model::Lsn first);
  void committed(model::Lsn lsn);
  void reset();

  size_t pending() const { return pending_.size(); }  // records
  size_t bytes() const { return bytes_; }
  void footprint(base::Footprint& f) const {
    f.add_members(state_, fences_);
    f.add_tail(pending_);
    f.add(buckets_.data(), kBucketsMin);
  }

  // The parts of judge(), for transactions (lib/proto/txn). begin() comes first; a verdict from it is final.
  std::optional<Verdict> begin(const Write& write, model::Epoch epoch, model::Lsn first);
  // A key at the end of the log.
  struct Key {
    std::optional<HeldValue> held;
    model::Lsn after;
  };
  base::Result<Key> look(std::string_view key) const;
  // What is remembered of a client at the end of the log.
  base::Result<model::SeriesWindow> results(uint64_t client);
  // Whether a put or delete has to look at the key, to log the expiry of its record.
  bool may_have_expired(std::string_view key) const;
  KeyLocks locks(std::string_view key) const;
  bool is_redis_encoded(std::string_view value) const;  // never on an ordinary table
  bool refuses_append(std::string_view result) const;   // it would damage or forge an encoded Redis value
  // The last uncommitted record of all, or of the key and its locks. Zero: none.
  model::Lsn last_uncommitted() const { return pending_.empty() ? model::Lsn{} : pending_.back().lsn; }
  model::Lsn last_uncommitted(std::string_view key) const;
  model::Lsn shown() const { return shown_; }
  uint64_t fence() const;  // at the end of the log
  // Set if the fence at the end of the log does not admit this writer.
  std::optional<Refusal> check_fence(uint64_t writer) const;
  base::Result<std::vector<model::RecordView>> append(std::vector<model::Record> records, model::Epoch epoch,
                                                      model::Lsn first);
  const CommittedState& store() const { return state_; }
  const UncommittedTxns& uncommitted_txns() const { return txns_; }
  base::WallMs wall_time() const { return state_.wall_time(); }
  // Changes whenever a delete of this key is committed in this epoch, and for some other keys too.
  model::Lsn last_delete(std::string_view key) const { return last_deletes_[delete_bucket(key)]; }

 private:
  static constexpr size_t kDeleteBuckets = 64;
  static size_t delete_bucket(std::string_view key);
  // Pending records are indexed by key and by client in hash chains, newest first. A chain ends at a number below
  // front_, so a commit does not touch the index.
  struct Links {
    uint64_t by_key, by_client;
  };
  static constexpr size_t kBucketsMin = 4;
  // A record that is not committed. Its place in the order of all of this Judge's is its number.
  struct Pending {
    model::Lsn lsn;
    model::Record record;
    model::WriteOutcome outcome;
    size_t key_hash = 0;
    Links older{};              // the previous records in its two buckets
    uint64_t series_bound = 0;  // no pending record of its client, up to this one, has a higher sequence number
  };
  const Pending* newest_of_key(std::string_view key) const;
  const Pending* next_of_client(uint64_t client, uint64_t from) const;
  size_t key_bucket(size_t hash) const { return hash & (buckets_.size() - 1); }
  size_t client_bucket(uint64_t client) const { return key_bucket((client * 0x9e3779b97f4a7c15) >> 32); }
  void link(uint64_t number);
  void rehash(size_t buckets);
  std::optional<Verdict> judge_series(const Write& write);
  std::optional<base::WallMs> expiry_written(const Write& write, const model::WriteOutcome& outcome) const;
  Verdict judge_cas(const Write& write, const Key& key, model::Epoch epoch, model::Lsn first);
  Verdict judge_expire(const Write& write, model::Epoch epoch, model::Lsn first);
  bool is_expired(const Key& key) const;
  Verdict judge_put(const Write& write, model::Epoch epoch, model::Lsn first);
  Verdict judge_key(const Write& write, const Key& key, model::Epoch epoch, model::Lsn first);
  Verdict judge_after_expiry(const Write& write, std::span<const model::WriteOp> expiries, model::Epoch epoch,
                             model::Lsn first);
  base::WallMs expiry_of(const Write& write, const model::WriteOp& op) const;
  Verdict refuse(const Write& write, base::Error error, model::Epoch epoch, model::Lsn first);
  Verdict judge_append(const Write& write, const Key& key, model::Epoch epoch, model::Lsn first);
  Verdict judge_incr(const Write& write, const Key& key, model::Epoch epoch, model::Lsn first);
  Verdict add(const Write& write, std::span<const model::WriteOp> ops, model::ResultKind kind, model::Epoch epoch,
              model::Lsn first);
  std::optional<Refusal> full(size_t bytes) const;
  void note(model::Record&& record, model::Lsn lsn);
  void follow(const Pending& p, uint64_t before_ms);
  const Pending& at(uint64_t number) const { return pending_[number - front_]; }

  CommittedState state_;
  std::deque<Pending> pending_;                              // by LSN
  uint64_t front_ = 1;                                       // number of the first
  std::vector<Links> buckets_ = std::vector<Links>(kBucketsMin);  // a power of two
  size_t bytes_ = 0;
  model::Epoch epoch_;     // of what was judged last
  model::Lsn from_;        // the end of the log when that epoch began
  model::Lsn shown_;       // by the store
  uint64_t shown_ms_ = 0;  // log time then
  Windows windows_;
  UncommittedTxns txns_;
  std::map<model::Lsn, uint64_t> fences_;  // not committed
  std::array<model::Lsn, kDeleteBuckets> last_deletes_{};
};

}  // namespace cantle::proto::quorum
