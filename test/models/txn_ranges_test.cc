// Range checks and reservations (lib/design/transactions.md). txn_test.cc covers the commit protocol, so locks and
// decisions are atomic here.
#include <gtest/gtest.h>

#include <array>
#include <string>
#include <utility>
#include <vector>

#include "test/models/explore.h"

namespace cantle::models::txn_ranges {
namespace {

enum class Broken : uint8_t {
  nothing,
  ignores_records,     // A range check fails on a record that is newer than its stamp...
  ignores_tombstones,  // ...or on such a tombstone...
  ignores_collection,  // ...or if the leader has collected one...
  ignores_epoch,       // ...which it knows only for its own epoch...
  ignores_partition,   // ...and partition.
  home_not_locked,     // Ranges are checked after all keys are locked, including the home's...
  without_lease,       // ...under the lease...
  ignores_locks,       // ...and after the write locks found on arrival are gone.
  waits_for_older,     // A holder of locks does not wait for an older transaction.
  plain_writes_pass,   // A reservation holds back plain writes...
  younger_txns_pass,   // ...and the writes of younger transactions.
  ignores_log_tail,    // A reserving read waits for uncommitted writes.
  lock_holder_waits,   // A holder of locks aborts instead of waiting for a reservation.
  resolves_wait,       // Resolves ignore reservations.
  waits_for_younger,   // A read waits only for older reservations.
  overtakes_writes,    // Queued writes go before the next reservation.
  never_lapses,        // The reservation of a dead client ends.
};

constexpr const char* kPhantom = "a transaction commits although its range had changed";
constexpr const char* kSkew = "each transaction misses the other's insert";
constexpr const char* kDeadlock = "a request waits forever";
constexpr const char* kStarved = "the oldest transaction fails despite its reservations";
constexpr const char* kOvertaken = "a queued write waits for a later reservation";

// Transaction T scans partition 1 - T and inserts a key into partition T. Transaction 0 is older. A plain writer
// creates and deletes another key of partition 1, through the uncommitted log tail.
struct RangeModel {
  enum Phase : uint8_t { idle, scanned, locked, waiting, checking, valid, decided, resolved, aborted };
  struct Partition {
    uint8_t id, epoch, lsn, collected, lock;
    uint8_t inserted, record, tombstone;  // LSNs of the rows; 0: none
  };
  struct Txn {
    Phase phase;
    uint8_t id, epoch, lsn;            // the stamp
    uint8_t saw_insert, missed_write;  // for the specification
  };
  struct State {
    std::array<Partition, 2> partitions;
    Partition deposed;  // partition 1 at its first leader
    std::array<Txn, 2> txns;
    uint8_t plain;  // put appended, put committed, delete appended, delete committed
  };
  using Out = Explorer<State>::Out;

  void operator()(const State& s, Out& out) const {
    const auto committed = [&](size_t t) { return s.txns[t].phase == decided || s.txns[t].phase == resolved; };
    if (committed(0) && s.txns[0].missed_write) out.violation("", kPhantom);
    if (committed(0) && committed(1) && !s.txns[0].saw_insert && !s.txns[1].saw_insert) out.violation("", kSkew);
    if (s.txns[0].phase == waiting && s.txns[1].phase == waiting) out.violation("", kDeadlock);
    for (size_t t = 0; t < 2; t++) advance(s, t, s.partitions[1 - t], out);
    if (broken == Broken::without_lease && s.partitions[1].epoch != 0) advance(s, 0, s.deposed, out);
    disturb(s, out);
  }

  bool unchanged(const Txn& txn, const Partition& p) const {
    return (broken == Broken::ignores_partition || p.id == txn.id) &&
           (broken == Broken::ignores_epoch || p.epoch == txn.epoch) &&
           (broken == Broken::ignores_collection || p.collected <= txn.lsn) &&
           (broken == Broken::ignores_tombstones || p.tombstone <= txn.lsn) &&
           (broken == Broken::ignores_records || p.record <= txn.lsn) && p.inserted <= txn.lsn;
  }

  void advance(State s, size_t t, const Partition& range, Out& out) const {
    auto& txn = s.txns[t];
    auto& home = s.partitions[t];
    const auto go = [&](Phase phase, const char* action) {
      txn.phase = phase;
      if (phase >= resolved) home.lock = 0;
      out.go(s, "T" + std::to_string(t) + " " + action);
    };
    switch (txn.phase) {
      case idle: txn = {idle, range.id, range.epoch, range.lsn, range.inserted != 0, 0}; return go(scanned, "scans");
      case scanned: home.lock = broken != Broken::home_not_locked; return go(locked, "prepares");
      case locked:
        if (!range.lock || broken == Broken::ignores_locks) return go(checking, "finds no lock");
        return t == 0 || broken == Broken::waits_for_older ? go(waiting, "waits") : go(aborted, "gives way");
      case waiting:
        if (!range.lock) go(checking, "wakes");
        return;
      case checking: return go(unchanged(txn, range) ? valid : aborted, "checks its range");
      case valid: return go(decided, "commits");
      case decided: home.inserted = ++home.lsn; return go(resolved, "resolves");
      case resolved:
      case aborted: return;
    }
  }

  static void disturb(const State& s, Out& out) {
    const auto go = [&](bool possible, const char* action, const auto& change) {
      if (!possible) return;
      auto next = s;
      change(next, next.partitions[1]);
      out.go(next, action);
    };
    const auto& now = s.partitions[1];
    go(s.plain < 4, s.plain % 2 == 0 ? "a plain write is appended" : "it commits", [](State& n, Partition& p) {
      if (++n.plain % 2 != 0) return;
      p.record = 0;
      (n.plain == 2 ? p.record : p.tombstone) = ++p.lsn;
      // A transaction takes effect at the instant when it holds all its locks.
      if (n.txns[0].phase == scanned) n.txns[0].missed_write = 1;
    });
    go(now.tombstone != 0, "the tombstone is collected",
       [](State&, Partition& p) { p.collected = std::exchange(p.tombstone, uint8_t{0}); });
    go(now.epoch == 0, "the leader changes", [](State& n, Partition& p) {
      n.deposed = p;
      p.epoch = 1;
      p.collected = 0;
    });
    go(now.id == 0, "the partition splits", [](State&, Partition& p) {
      p.id = 1;
      p.collected = 0;
    });
  }

  Broken broken;
};

// Readers 0 (the oldest) and 1 reserve and read two keys in opposite orders, then write both. Reader 1 can die. A plain
// write goes to key 0, and the youngest transaction locks key 1 and commits at key 0. Only the reservations of a dead
// client lapse, so progress must not depend on timeouts.
struct ReservationModel {
  enum Plain : uint8_t { unsent, queued, woken, appended, written };
  enum Writer : uint8_t { unprepared, prepared, committed, finished };
  static constexpr uint8_t kCommitting = 4, kDone = 5, kDead = 6;  // after reserve, read, reserve, read
  struct Reader {
    uint8_t step, stale;
    std::array<uint8_t, 2> reserved, read;
  };
  struct State {
    std::array<Reader, 2> readers;
    Plain plain;
    Writer writer;

    bool reserved(size_t key) const { return readers[0].reserved[key] || readers[1].reserved[key]; }
    bool locked() const { return writer == prepared || writer == committed; }
    void write(size_t key) {
      for (auto& reader : readers) reader.stale |= reader.read[key];
    }
    void release(size_t r) {
      readers[r] = {kDone, 0, {}, {}};
      if (plain == queued && !reserved(0)) plain = woken;
    }
  };

  void operator()(const State& s, Explorer<State>::Out& out) const {
    if (s.readers[0].stale) out.violation("", kStarved);
    if (s.plain == woken && s.reserved(0)) out.violation("", kOvertaken);
    bool moved = false;
    for (size_t actor = 0; actor < 4; actor++) {
      auto next = s;
      const char* action = actor < 2 ? read(next, actor) : actor == 2 ? write(next) : transact(next);
      if (action == nullptr) continue;
      moved = true;
      out.go(next, (actor < 2 ? "R" + std::to_string(actor) + " " : "") + action);
    }
    if (auto next = s; next.readers[1].step < kDone) {
      next.readers[1].step = kDead;
      out.go(next, "R1 dies");
    }
    if (!moved &&
        (s.readers[0].step < kDone || s.readers[1].step < kDone || s.plain != written || s.writer != finished))
      out.violation("", kDeadlock);
  }

  const char* read(State& s, size_t r) const {
    auto& reader = s.readers[r];
    const auto& other = s.readers[1 - r];
    if (reader.step == kDone || (reader.step == kDead && broken == Broken::never_lapses)) return nullptr;
    if (reader.step == kCommitting && !reader.stale) {
      if (r == 1 && (other.reserved[0] || other.reserved[1])) return nullptr;
      s.write(0);
      s.write(1);
    }
    if (reader.step >= kCommitting) {
      s.release(r);
      return "ends";
    }
    const size_t key = reader.step < 2 ? r : 1 - r;
    if (reader.step++ % 2 == 0) {
      if (other.reserved[key] && (r == 1 || broken == Broken::waits_for_younger)) return nullptr;
      if (key == 0 && s.plain == woken && broken != Broken::overtakes_writes) return nullptr;
      reader.reserved[key] = 1;
      return "reserves";
    }
    if (key == 1 ? s.locked() : s.plain == appended && broken != Broken::ignores_log_tail) return nullptr;
    reader.read[key] = 1;
    return "reads";
  }

  const char* write(State& s) const {
    if (s.plain == queued || s.plain == written) return nullptr;
    if (s.plain == appended) {
      s.write(0);
      s.plain = written;
      return "the plain write commits";
    }
    s.plain = s.reserved(0) && broken != Broken::plain_writes_pass ? queued : appended;
    return "the plain write is evaluated";
  }

  const char* transact(State& s) const {
    const auto blocked = [&](size_t key) { return s.reserved(key) && broken != Broken::younger_txns_pass; };
    if (s.writer == unprepared && !blocked(1)) {
      s.writer = prepared;
      return "the writer prepares";
    }
    if (s.writer == prepared && !blocked(0)) {
      s.write(0);
      s.writer = committed;
      return "the writer commits";
    }
    if (s.writer == prepared && broken != Broken::lock_holder_waits) {
      s.writer = finished;
      return "the writer aborts";
    }
    if (s.writer != committed || (broken == Broken::resolves_wait && blocked(1))) return nullptr;
    s.write(1);
    s.writer = finished;
    return "the writer resolves";
  }

  Broken broken;
};

template <class Model>
void verify(const std::vector<std::pair<Broken, std::string>>& mutants) {
  const auto explore = [](Broken rule) { return Explorer<typename Model::State>(Model{rule}).run({}, 1'000'000); };
  const auto correct = explore(Broken::nothing);
  EXPECT_TRUE(correct.exhausted && correct.violation.empty()) << text_of(correct);
  for (const auto& [rule, violation] : mutants) {
    const auto found = explore(rule);
    EXPECT_EQ(found.violation, violation) << "rule " << static_cast<int>(rule) << ": " << text_of(found);
  }
}

TEST(TxnRangeModel, range_checks_prevent_phantoms_and_write_skew) {
  verify<RangeModel>({{Broken::ignores_records, kPhantom},
                      {Broken::ignores_tombstones, kPhantom},
                      {Broken::ignores_collection, kPhantom},
                      {Broken::ignores_epoch, kPhantom},
                      {Broken::ignores_partition, kPhantom},
                      {Broken::home_not_locked, kSkew},
                      {Broken::without_lease, kPhantom},
                      {Broken::ignores_locks, kSkew},
                      {Broken::waits_for_older, kDeadlock}});
}

TEST(TxnRangeModel, reservations_let_the_oldest_transaction_and_all_writers_finish) {
  verify<ReservationModel>({{Broken::plain_writes_pass, kStarved},
                            {Broken::younger_txns_pass, kStarved},
                            {Broken::ignores_log_tail, kStarved},
                            {Broken::lock_holder_waits, kDeadlock},
                            {Broken::resolves_wait, kDeadlock},
                            {Broken::waits_for_younger, kDeadlock},
                            {Broken::overtakes_writes, kOvertaken},
                            {Broken::never_lapses, kDeadlock}});
}

}  // namespace
}  // namespace cantle::models::txn_ranges
