// Transactions across partitions (lib/design/transactions.md): two-phase commit with locks in the replicated logs.
//
// There are three keys. A and C are in different partitions, and B shares a partition with one of them until a split.
// Any request can be lost, delayed or repeated, so a sent request stays deliverable. Decisions and resolves pass
// through an uncommitted log tail, which a new leader either commits or truncates. Requests are handled key by key,
// which includes every schedule of requests that are atomic per partition.
//
// `truth` is the specification: a store in which a transaction takes effect when its decision commits. Every answer
// must agree with it, and no lock or decision may remain once nothing more can happen. `Broken` lists the rules.
#include <gtest/gtest.h>

#include <array>
#include <cstdlib>
#include <string>
#include <utility>
#include <vector>

#include "test/models/explore.h"

namespace cantle::models::txn {
namespace {

enum class Broken : uint8_t {
  nothing,
  commits_after_end,        // 1. Only a running attempt commits, at the leader that started it.
  aborts_after_append,      // 2. After the decision is appended, no abort is sent...
  ends_at_append,           //    ...and the status is "pending" until the decision is visible.
  status_without_version,   // 3. A decision applies only to the lock versions that it lists, in a status reply...
  resolve_without_version,  //   ...and in a resolve.
  status_without_lease,     //    Status is a linearizable read.
  resolve_without_lease,    // 4. A resolve that finds no lock is confirmed only under the lease.
  confirms_at_append,       // 5. The home forgets a decision only after every resolve has committed.
  commit_without_dedup,     // 6. The sequence number is checked again before a commit...
  refusal_without_dedup,    //    ...and before a failed check is reported.
  refusal_not_logged,       //    The refusal of a retry is logged.
  writes_ignore_locks,      // 7. Plain writes wait for write locks...
  writes_ignore_shared,     //    ...and all writes wait for shared locks.
  gets_ignore_locks,        // 8. A get waits for a write lock...
  gets_trust_tail,          //    ...until its unlock has committed.
  gets_trust_status,        // 9. A waiting get reads again and never acts on a status reply.
  never_asks,               // The leader of an old lock asks the home for its status.
  home_ignores_locks,       // The home's own keys wait for the locks of other transactions.
  rounds_overlap,           // A read-only transaction starts its second round after the whole first round.
  round_ignores_locks,      // Its second round waits for write locks. The first round need not.
  round_trusts_absence,     // A key without a row is unchanged only if no newer tombstone can have been collected.
  ignores_seen_position,    // One round is enough only if no key has changed since the read began.
  split_drops_locks,        // Children inherit locks.
  split_keeps_attempts,     // A split of the home ends its attempts.
  resolve_ignores_range,    // A resolve confirms only keys that the partition still holds.
};

constexpr int kKeys = 3, kAttempts = 3;
constexpr int kA = 0, kB = 1, kC = 2;
// Transaction n writes the value n + 1.
constexpr uint8_t kAbsent = 0, kPlainValue = 3;
// What a transaction does with a key. A check expects the key to be absent.
constexpr uint8_t kCheck = 1, kWrite = 2, kGet = 4;

struct Transaction {
  int home = kA;
  std::array<uint8_t, kKeys> ops{};
  bool read_only() const { return (ops[home] & kGet) != 0; }
};
struct Workload {
  std::vector<Transaction> transactions{};
  std::vector<int> attempts{};                   // the transaction of each; a second attempt is a client's retry
  std::vector<std::pair<int, uint8_t>> plain{};  // keys and values that one client writes in this order
  int b_shares_with = kB;
  bool two_round_reader = false;  // of A and C
  bool one_round_reader = false;
};

enum Phase : uint8_t { kUnsent, kRunning, kAppended, kEnded };
enum Outcome : uint8_t { kOpen, kCommitted, kAborted };
struct Lock {
  uint8_t version;  // 0: not held
  uint8_t grants;
  uint8_t status;     // an Outcome: the home's reply, which may arrive at any later time
  uint8_t resolving;  // an Outcome: the unlock in the log tail
};
struct Attempt {
  uint8_t phase, failed_check, abort_sent, resolves_sent, decision;
  uint8_t local[kKeys];  // the keys of the home when the attempt started
  uint8_t versions[kKeys], values[kKeys], confirmed[kKeys];
  Lock locks[kKeys];
};
struct Row {
  uint8_t value, version;  // version 0: no record and no tombstone
  uint8_t lsn, collected;  // of the last write, and of the last collected tombstone
};
struct Reading {
  uint8_t rounds;
  Row seen;
};
struct State {
  uint8_t truth[kKeys];
  Row rows[kKeys];
  Attempt attempts[kAttempts];
  uint8_t dedup[2], told_refused[2];  // by transaction
  uint8_t plain_done, split, failovers, regrants;
  uint8_t deposed[kKeys];  // by partition: a former leader may still be running
  Reading readings[2];     // of A and C
  uint8_t reading;
  uint8_t held[4];         // while reading: bit c of held[a] is set if A and C were a and c at the same instant
  uint8_t waiting_get[3];  // gets_trust_status: the attempt + 1, key and lock version that a stale get waits for
};

// Generates the successors of one state.
class Step {
 public:
  Step(const Workload& workload, Broken broken, int faults, const State& here, Explorer<State>::Out& out)
      : work_(workload), broken_(broken), faults_(faults), here_(here), out_(out) {}

  void run() {
    for (int n = 0; n < attempts(); ++n) {
      start_or_end(n);
      decide(n);
      forget(n);
      for (int k = 0; k < kKeys; ++k) {
        if (here_.attempts[n].phase == kUnsent || txn(n).ops[k] == 0 || here_.attempts[n].local[k] != 0) continue;
        prepare(n, k);
        ask_status(n, k);
        resolve(n, k);
      }
    }
    for (int k = 0; k < kKeys; ++k) get(k);
    write_plain();
    if (work_.two_round_reader) read_in_rounds();
    if (work_.one_round_reader) read_in_one_round();
    if (!moved_) check_nothing_left();
    for (int p = 0; p < kKeys; ++p) fail_over(p);
    split();
  }

 private:
  int attempts() const { return static_cast<int>(work_.attempts.size()); }
  const Transaction& txn(int n) const { return work_.transactions[work_.attempts[n]]; }
  bool is_retry(int n) const { return n > 0 && work_.attempts[n - 1] == work_.attempts[n]; }
  bool writes(int n, int k) const { return (txn(n).ops[k] & kWrite) != 0; }
  uint8_t value_of(int n) const { return static_cast<uint8_t>(work_.attempts[n] + 1); }
  int partition(int k) const { return k == kB && here_.split == 0 ? work_.b_shares_with : k; }
  bool broken(Broken rule) const { return broken_ == rule; }

  void go(State next, const char* action, int n = -1, int k = -1) {
    if (next.reading != 0) next.held[next.truth[kA]] |= static_cast<uint8_t>(1U << next.truth[kC]);
    moved_ = true;
    out_.go(next, describe(action, n, k));
  }
  static std::string describe(const char* action, int n, int k) {
    std::string text = n < 0 ? "" : "attempt " + std::to_string(n + 1) + ": ";
    text += action;
    if (k >= 0) text += " " + name_of(k);
    return text;
  }
  static void store(State& s, int k, uint8_t value) {
    s.rows[k].value = value;
    s.rows[k].version = ++s.rows[k].lsn;
  }

  bool locked_against(int k, bool write) const {
    for (int n = 0; n < attempts(); ++n)
      if (here_.attempts[n].locks[k].version != 0 && (writes(n, k) || (write && !broken(Broken::writes_ignore_shared))))
        return true;
    return false;
  }
  // Later log entries commit after the tail, so the model delays them.
  bool in_tail(int k) const {
    for (int n = 0; n < attempts(); ++n) {
      const auto& a = here_.attempts[n];
      if (a.locks[k].resolving != kOpen || (a.phase == kAppended && partition(txn(n).home) == partition(k)))
        return true;
    }
    return false;
  }

  // --- the home ---

  void start_or_end(int n) {
    State s = here_;
    auto& a = s.attempts[n];
    const int t = work_.attempts[n];
    if (a.phase == kUnsent) {
      if (s.dedup[t] != kOpen || s.told_refused[t] != 0 || (is_retry(n) && s.attempts[n - 1].phase == kUnsent)) return;
      a.phase = kRunning;
      for (int k = 0; k < kKeys; ++k) a.local[k] = partition(k) == partition(txn(n).home) ? 1 : 0;
      if (txn(n).read_only()) s.reading = 1;
      go(s, "starts", n);
    } else if (a.phase == kRunning) {
      abort(a);
      go(s, "aborts after a conflict or timeout", n);
    }
  }
  static void abort(Attempt& a) { a.phase = kEnded, a.abort_sent = 1; }

  void decide(int n) {
    const auto& a = here_.attempts[n];
    if (a.phase == kAppended) {
      State s = here_;
      if (commit(s, n)) go(s, "the decision commits", n);
      return;
    }
    const bool late = a.phase == kEnded && a.resolves_sent == 0 && broken(Broken::commits_after_end);
    if ((a.phase != kRunning && !late) || (!txn(n).read_only() && in_tail(txn(n).home))) return;
    if (a.failed_check != 0) return refuse(n);
    bool checks_hold = true;
    for (int k = 0; k < kKeys; ++k) {
      if (txn(n).ops[k] == 0) continue;
      if (a.local[k] == 0) {
        if (a.versions[k] == 0) return;
        continue;
      }
      if (locked_against(k, writes(n, k)) && !broken(Broken::home_ignores_locks)) return;
      if ((txn(n).ops[k] & kCheck) != 0 && here_.rows[k].value != kAbsent) checks_hold = false;
    }
    if (!checks_hold) return refuse(n);
    State s = here_;
    if (txn(n).read_only()) {
      if (s.reading == 0) return;
      const auto value = [&](int k) { return a.local[k] != 0 ? here_.rows[k].value : a.values[k]; };
      abort(s.attempts[n]);
      return answer_read(s, value(kA), value(kC));
    }
    if (s.dedup[work_.attempts[n]] != kOpen && !broken(Broken::commit_without_dedup)) return;
    s.attempts[n].phase = kAppended;
    go(s, "appends its decision", n);
  }

  bool commit(State& s, int n) {
    auto& a = s.attempts[n];
    const int t = work_.attempts[n];
    const char* wrong = s.dedup[t] == kCommitted ? "a transaction commits twice"
                        : s.told_refused[t] != 0 ? "a refused transaction commits"
                                                 : nullptr;
    for (int k = 0; k < kKeys; ++k) {
      if (wrong == nullptr && (txn(n).ops[k] & kCheck) != 0 && s.truth[k] != kAbsent) wrong = "a check does not hold";
      if (!writes(n, k)) continue;
      s.truth[k] = value_of(n);
      if (a.local[k] != 0 && partition(k) == partition(txn(n).home)) store(s, k, value_of(n));
    }
    if (wrong != nullptr) out_.violation(describe("the decision commits", n, -1), wrong);
    s.dedup[t] = kCommitted;
    a.phase = kEnded;
    a.decision = a.resolves_sent = 1;
    return wrong == nullptr;
  }

  void refuse(int n) {
    State s = here_;
    const int t = work_.attempts[n];
    if (s.dedup[t] == kCommitted && broken(Broken::refusal_without_dedup))
      return out_.violation(describe("reports a failed check", n, -1), "a committed transaction is refused");
    if (s.dedup[t] != kOpen) return;
    abort(s.attempts[n]);
    if (is_retry(n) && !broken(Broken::refusal_not_logged)) s.dedup[t] = kAborted;
    // The client waits only for the answer to its latest request.
    if (n + 1 == attempts() || !is_retry(n + 1) || s.attempts[n + 1].phase == kUnsent) s.told_refused[t] = 1;
    go(s, "reports a failed check", n);
  }

  void forget(int n) {
    State s = here_;
    auto& a = s.attempts[n];
    if (a.decision == 0) return;
    for (int k = 0; k < kKeys; ++k)
      if (a.versions[k] != 0 && a.confirmed[k] == 0) return;
    a.decision = 0;
    go(s, "the home forgets the decision", n);
  }

  uint8_t status_of(int n, int k, uint8_t version) const {
    const auto& a = here_.attempts[n];
    if (a.phase == kRunning || (a.phase == kAppended && !broken(Broken::ends_at_append))) return kOpen;
    const bool listed = a.versions[k] == version || broken(Broken::status_without_version);
    return a.decision != 0 && listed ? kCommitted : kAborted;
  }

  // --- participants ---

  void prepare(int n, int k) {
    State s = here_;
    auto& a = s.attempts[n];
    auto& lock = a.locks[k];
    if (lock.version != 0 || in_tail(k) || locked_against(k, writes(n, k))) return;
    const bool awaited = a.phase == kRunning && a.versions[k] == 0 && a.failed_check == 0;
    if ((txn(n).ops[k] & kCheck) != 0 && s.rows[k].value != kAbsent) {
      a.failed_check = 1;
      if (awaited) go(s, "the check fails on", n, k);
      return;
    }
    if (lock.grants != 0 && s.regrants++ == faults_) return;
    lock.version = ++lock.grants;
    if (awaited) a.versions[k] = lock.version;
    if (awaited && txn(n).read_only()) a.values[k] = s.rows[k].value;
    go(s, lock.grants == 1 ? "locks" : "a repeated prepare locks", n, k);
  }

  void ask_status(int n, int k) {
    State s = here_;
    auto& lock = s.attempts[n].locks[k];
    if (lock.version == 0 || lock.status != kOpen || broken(Broken::never_asks)) return;
    lock.status = status_of(n, k, lock.version);
    if (lock.status != kOpen) go(s, "the home reports the status of the lock on", n, k);
    if (broken(Broken::status_without_lease) && s.deposed[partition(txn(n).home)] != 0) {
      lock.status = kAborted;
      go(s, "a deposed leader reports an abort for", n, k);
    }
  }

  void resolve(int n, int k) {
    const auto& a = here_.attempts[n];
    const auto& lock = a.locks[k];
    const bool listed = lock.version == a.versions[k] || (lock.version != 0 && broken(Broken::resolve_without_version));
    const auto append = [&](uint8_t outcome) {
      State s = here_;
      s.attempts[n].locks[k].resolving = outcome;
      go(s, outcome == kCommitted ? "appends the write and unlock of" : "appends the unlock of", n, k);
    };
    const auto confirm = [&](const char* action) {
      State s = here_;
      s.attempts[n].confirmed[k] = 1;
      go(s, action, n, k);
    };
    if (lock.resolving != kOpen) {
      State s = here_;
      unlock(s, n, k);
      go(s, "the log commits the unlock of", n, k);
    } else if (lock.version != 0) {
      if (lock.status == kCommitted || (a.resolves_sent != 0 && listed)) append(kCommitted);
      if (lock.status == kAborted || a.abort_sent != 0) append(kAborted);
    }
    if (a.decision == 0 || a.confirmed[k] != 0) return;
    if (!listed || (lock.resolving != kOpen && broken(Broken::confirms_at_append))) confirm("confirms the resolve of");
    if (broken(Broken::resolve_without_lease) && here_.deposed[partition(k)] != 0)
      confirm("a deposed leader finds no lock on");
    if (broken(Broken::resolve_ignores_range) && k == kB && here_.split != 0)
      confirm("the other child finds no lock on");
  }

  void unlock(State& s, int n, int k) const {
    auto& lock = s.attempts[n].locks[k];
    if (lock.resolving == kCommitted && writes(n, k)) store(s, k, value_of(n));
    lock = {0, lock.grants, kOpen, kOpen};
  }

  // --- plain requests and the two-round read ---

  void write_plain() {
    if (here_.plain_done == work_.plain.size()) return;
    const auto [k, value] = work_.plain[here_.plain_done];
    if (in_tail(k) || (locked_against(k, true) && !broken(Broken::writes_ignore_locks))) return;
    State s = here_;
    ++s.plain_done;
    s.truth[k] = value;
    store(s, k, value);
    go(s, value == kAbsent ? "a client deletes" : "a client puts", -1, k);
  }

  // A get changes nothing, so one is tried in every state.
  void get(int k) {
    const bool stale = here_.rows[k].value != here_.truth[k];
    bool waits = false;
    for (int n = 0; n < attempts(); ++n) {
      const auto& lock = here_.attempts[n].locks[k];
      if (lock.version == 0 || !writes(n, k) || broken(Broken::gets_ignore_locks)) continue;
      waits = lock.resolving == kOpen || !broken(Broken::gets_trust_tail);
      if (!stale || !broken(Broken::gets_trust_status) || here_.waiting_get[0] != 0) continue;
      State s = here_;
      s.waiting_get[0] = static_cast<uint8_t>(n + 1);
      s.waiting_get[1] = static_cast<uint8_t>(k);
      s.waiting_get[2] = lock.version;
      go(s, "a get reads the old value and waits for", n, k);
    }
    const auto& [attempt, key, version] = here_.waiting_get;
    const bool told_aborted = attempt != 0 && key == k && status_of(attempt - 1, k, version) == kAborted;
    if ((stale && !waits) || told_aborted) out_.violation(describe("a client gets", -1, k), "a get is wrong");
  }

  void read_in_rounds() {
    for (const int k : {kA, kC}) {
      const Row& row = here_.rows[k];
      State s = here_;
      if (row.value == kAbsent && row.version != 0) {
        s.rows[k].collected = std::exchange(s.rows[k].version, 0);
        go(s, "the tombstone is collected of", -1, k);
        s = here_;
      }
      auto& mine = s.readings[k / 2];
      const auto& other = s.readings[1 - (k / 2)];
      if (mine.rounds == 0) {
        mine = {1, row};
        s.reading = 1;
        go(s, "round 1 reads", -1, k);
        continue;
      }
      if (mine.rounds == 2 || (other.rounds == 0 && !broken(Broken::rounds_overlap))) continue;
      if (locked_against(k, false) && !broken(Broken::round_ignores_locks)) continue;
      const bool unsure = row.version == 0 && row.collected > mine.seen.lsn && !broken(Broken::round_trusts_absence);
      if (row.version != mine.seen.version || unsure) continue;  // a new try is the same as a later first try
      mine.rounds = 2;
      if (other.rounds == 2)
        answer_read(s, s.readings[0].seen.value, s.readings[1].seen.value);
      else
        go(s, "round 2 finds no change in", -1, k);
    }
  }

  // The coordinator knows the newest positions that it could. With older ones, it accepts fewer reads.
  void read_in_one_round() {
    if (here_.reading == 0 && here_.readings[0].rounds == 0) {
      State s = here_;
      s.reading = 1;
      for (const int k : {kA, kC}) s.readings[k / 2].seen.lsn = s.rows[k].lsn;
      return go(s, "a read begins");
    }
    for (const int k : {kA, kC}) {
      State s = here_;
      auto& mine = s.readings[k / 2];
      if (mine.rounds != 0 || (locked_against(k, false) && !broken(Broken::round_ignores_locks))) continue;
      if (s.rows[k].lsn > mine.seen.lsn && !broken(Broken::ignores_seen_position)) continue;
      mine = {1, s.rows[k]};
      if (s.readings[1 - (k / 2)].rounds != 0)
        answer_read(s, s.readings[0].seen.value, s.readings[1].seen.value);
      else
        go(s, "the only round reads", -1, k);
    }
  }

  void answer_read(State s, uint8_t a, uint8_t c) {
    if ((s.held[a] & (1U << c)) == 0) return out_.violation("the read is answered", "the values never held together");
    s.reading = 0;
    for (auto& bits : s.held) bits = 0;
    go(s, "the read is answered");
  }

  // --- faults ---

  void fail_over(int p) {
    if (here_.failovers == faults_ || partition(p) != p) return;
    for (const bool keeps_tail : {true, false}) {
      State s = here_;
      ++s.failovers;
      if (broken(Broken::status_without_lease) || broken(Broken::resolve_without_lease)) s.deposed[p] = 1;
      for (int n = 0; n < attempts(); ++n) {
        auto& a = s.attempts[n];
        for (int k = 0; k < kKeys; ++k) {
          if (partition(k) != p || a.locks[k].resolving == kOpen) continue;
          if (keeps_tail) unlock(s, n, k);
          a.locks[k].resolving = kOpen;
        }
        if (partition(txn(n).home) != p || a.phase == kUnsent) continue;
        if (a.phase == kAppended && broken(Broken::aborts_after_append)) a.abort_sent = 1;
        if (a.phase == kAppended && keeps_tail && !commit(s, n)) return;
        a.phase = kEnded;
      }
      go(s, keeps_tail ? "a new leader commits the log tail of" : "a new leader truncates the log tail of", -1, p);
    }
  }

  void split() {
    const int parent = partition(kB);
    if (parent == kB || in_tail(kB) || in_tail(parent)) return;
    State s = here_;
    s.split = 1;
    for (int n = 0; n < attempts(); ++n) {
      auto& a = s.attempts[n];
      if (broken(Broken::split_drops_locks)) a.locks[kB].version = 0;
      if (a.phase == kRunning && partition(txn(n).home) == parent && !broken(Broken::split_keeps_attempts))
        a.phase = kEnded;
    }
    go(s, "a split separates", -1, kB);
  }

  void check_nothing_left() {
    for (const auto& a : here_.attempts) {
      bool left = a.decision != 0;
      for (const auto& lock : a.locks) left = left || lock.version != 0;
      if (left) out_.violation("nothing more happens", "a lock or decision remains");
    }
  }

  const Workload& work_;
  Broken broken_;
  int faults_;  // the limit on failovers, and on locks taken by repeated prepares
  const State& here_;
  Explorer<State>::Out& out_;
  bool moved_ = false;
};

Found explore(const Workload& workload, Broken broken) {
  const char* size = std::getenv("MODELS");
  const int faults = size != nullptr && std::string(size) == "long" ? 2 : 1;
  return Explorer<State>([&](const State& s, auto& out) { Step(workload, broken, faults, s, out).run(); })
      .run(State{}, 20'000'000);
}

// The workload is safe with all rules, and each case without one rule has the given violation.
void verify(const Workload& workload, const std::vector<std::pair<Broken, std::string>>& cases) {
  const auto all = explore(workload, Broken::nothing);
  EXPECT_EQ(all.violation, "") << text_of(all);
  EXPECT_TRUE(all.exhausted) << text_of(all);
  for (const auto& [broken, violation] : cases) {
    const auto found = explore(workload, broken);
    EXPECT_EQ(found.violation, violation) << static_cast<int>(broken) << ": " << text_of(found);
  }
}

constexpr const char* kWrongGet = "a get is wrong";
constexpr const char* kWrongCheck = "a check does not hold";
constexpr const char* kWrongRead = "the values never held together";

TEST(TxnModel, a_retried_transaction_commits_atomically_and_once) {
  verify({.transactions = {{kA, {kWrite, 0, kWrite}}}, .attempts = {0, 0}, .plain = {{kC, kPlainValue}}},
         {{Broken::commits_after_end, kWrongGet},
          {Broken::aborts_after_append, kWrongGet},
          {Broken::ends_at_append, kWrongGet},
          {Broken::status_without_version, kWrongGet},
          {Broken::resolve_without_version, kWrongGet},
          {Broken::status_without_lease, kWrongGet},
          {Broken::resolve_without_lease, kWrongGet},
          {Broken::confirms_at_append, kWrongGet},
          {Broken::commit_without_dedup, "a transaction commits twice"},
          {Broken::writes_ignore_locks, kWrongGet},
          {Broken::gets_ignore_locks, kWrongGet},
          {Broken::gets_trust_tail, kWrongGet},
          {Broken::gets_trust_status, kWrongGet},
          {Broken::never_asks, "a lock or decision remains"}});
}

TEST(TxnModel, a_retried_transaction_with_a_check_has_one_outcome) {
  verify({.transactions = {{kA, {kWrite, 0, kCheck | kWrite}}},
          .attempts = {0, 0},
          .plain = {{kC, kPlainValue}, {kC, kAbsent}}},
         {{Broken::refusal_without_dedup, "a committed transaction is refused"},
          {Broken::refusal_not_logged, "a refused transaction commits"}});
}

TEST(TxnModel, competing_writers_are_serialized) {
  verify({.transactions = {{kA, {kWrite, kWrite, kWrite}}, {kC, {kWrite, kWrite, kWrite}}}, .attempts = {0, 1}},
         {{Broken::home_ignores_locks, kWrongGet}});
}

TEST(TxnModel, shared_locks_prevent_write_skew) {
  verify({.transactions = {{kA, {kWrite, kCheck, kCheck}}, {kC, {kCheck, kCheck, kWrite}}},
          .attempts = {0, 1},
          .plain = {{kB, kPlainValue}}},
         {{Broken::writes_ignore_shared, kWrongCheck}, {Broken::home_ignores_locks, kWrongCheck}});
}

TEST(TxnModel, two_rounds_of_reads_see_one_state) {
  verify({.transactions = {{kA, {kWrite, 0, kWrite}}},
          .attempts = {0},
          .plain = {{kC, kPlainValue}, {kA, kAbsent}},
          .two_round_reader = true},
         {{Broken::rounds_overlap, kWrongRead},
          {Broken::round_ignores_locks, kWrongRead},
          {Broken::round_trusts_absence, kWrongRead}});
}

TEST(TxnModel, one_round_sees_one_state_if_no_key_has_changed_since_it_began) {
  verify({.transactions = {{kA, {kWrite, 0, kWrite}}},
          .attempts = {0},
          .plain = {{kC, kPlainValue}, {kA, kAbsent}},
          .one_round_reader = true},
         {{Broken::round_ignores_locks, kWrongRead}, {Broken::ignores_seen_position, kWrongRead}});
}

TEST(TxnModel, reads_under_shared_locks_see_one_state) {
  verify({.transactions = {{kC, {kWrite, 0, kWrite}}, {kA, {kGet, 0, kGet}}},
          .attempts = {0, 1},
          .plain = {{kC, kPlainValue}}},
         {{Broken::home_ignores_locks, kWrongRead}});
  verify({.transactions = {{kA, {kGet, 0, kGet}}}, .attempts = {0}, .plain = {{kC, kPlainValue}, {kA, kPlainValue}}},
         {{Broken::commits_after_end, kWrongRead},
          {Broken::status_without_lease, kWrongRead},
          {Broken::writes_ignore_shared, kWrongRead}});
}

TEST(TxnModel, a_participant_can_split) {
  verify({.transactions = {{kA, {kWrite, kWrite, kWrite}}},
          .attempts = {0, 0},
          .plain = {{kB, kPlainValue}},
          .b_shares_with = kC},
         {{Broken::split_drops_locks, kWrongGet}, {Broken::resolve_ignores_range, kWrongGet}});
}

TEST(TxnModel, the_home_can_split) {
  verify({.transactions = {{kA, {kWrite, kWrite, kWrite}}},
          .attempts = {0, 0},
          .plain = {{kB, kPlainValue}},
          .b_shares_with = kA},
         {{Broken::split_keeps_attempts, kWrongGet}});
}

}  // namespace
}  // namespace cantle::models::txn
