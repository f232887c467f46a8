// A model of what large transactions add to the protocol of txn_test.cc.
//
// One request increments a home key and three others, and is sent twice. The others form two pieces and two spans: key
// 0, and keys 1 and 2, which a split can separate. Messages are lost, late or repeated, and a coordinator can fail at
// any time. Whenever no key is locked, a backup can take a mark, and must find all keys equal.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <utility>

#include "test/models/explore.h"

namespace cantle::models::large_txn {
namespace {

enum class Broken : uint8_t {
  nothing,
  ignores_missing_piece,
  no_deduplication,
  decides_early,
  home_in_a_span,
  ignores_attempt,
  ignores_version,
  ignores_split,
  forgets_early,
  aborts_while_running,
  aborts_despite_decision,
  mark_ignores_locks
};

constexpr const char *kTwice = "a write is applied twice", *kTorn = "a mark has part of the transaction";
constexpr size_t kKeys = 3, kSpans = 2;
constexpr uint8_t kAttempts = 2, kDeliveries = 2;
constexpr std::array<size_t, kSpans + 1> kSpanStart{0, 1, 3};

enum class Phase : uint8_t { uploading, running, aborted, decided, forgotten };
struct Attempt {
  Phase phase = Phase::uploading;
  std::array<bool, kSpans> uploaded{};
  std::array<uint8_t, kSpans> deliveries{}, version{};  // `version` is from the reply that the coordinator got
  std::array<bool, kKeys> confirmed{};
};
struct Key {
  uint8_t value = 0, attempt = 0, version = 0;  // version 0: not locked
};
struct State {
  std::array<Attempt, kAttempts> attempts{};
  std::array<Key, kKeys> keys{};
  uint8_t home = 0;
  bool split = false;
};
using Out = Explorer<State>::Out;

struct Model {
  void operator()(const State& s, Out& out) const {
    check(s, out);
    auto split = s;
    split.split = true;
    out.go(split, "split");
    for (uint8_t a = 0; a < kAttempts; a++) {
      if (s.attempts[a].phase == Phase::uploading) return upload(s, a, out);
      coordinate(s, a, out);
      for (size_t span = 0; span < kSpans; span++) prepare(s, a, span, out);
      for (size_t key = 0; key < kKeys; key++) {
        resolve(s, a, key, out);
        check_lock(s, a, key, out);
      }
    }
  }

  void check(const State& s, Out& out) const {
    const auto any = [&](const auto& test) { return std::ranges::any_of(s.keys, test); };
    if (s.home > 1 || any([](const Key& k) { return k.value > 1; })) out.violation("read", kTwice);
    if (any([](const Key& k) { return k.version != 0; }) && broken != Broken::mark_ignores_locks) return;
    if (any([&](const Key& k) { return k.value != s.home; })) out.violation("mark", kTorn);
  }

  void upload(const State& s, uint8_t a, Out& out) const {
    auto next = s;
    auto& attempt = next.attempts[a];
    attempt.uploaded[0] = !attempt.uploaded[0];
    out.go(next, attempt.uploaded[0] ? "first piece" : "the upload is lost");
    next = s;
    attempt.uploaded[1] = true;
    attempt.phase = Phase::running;
    if (attempt.uploaded[0] || broken == Broken::ignores_missing_piece) out.go(next, "last piece");
  }

  void coordinate(State s, uint8_t a, Out& out) const {
    auto& attempt = s.attempts[a];
    if (attempt.phase == Phase::decided) {
      attempt.phase = Phase::forgotten;
      const auto unconfirmed = std::ranges::count(attempt.confirmed, false);
      if (unconfirmed <= (broken == Broken::forgets_early ? 1 : 0)) out.go(s, "forget");
    }
    if (attempt.phase != Phase::running) return;
    attempt.phase = Phase::aborted;
    out.go(s, "the coordinator fails");
    if (attempt.version[1] == 0 || (s.home != 0 && broken != Broken::no_deduplication)) return;
    if (attempt.uploaded[0] && attempt.version[0] == 0 && broken != Broken::decides_early) return;
    attempt.phase = Phase::decided;
    s.home++;
    out.go(s, "decide");
  }

  void prepare(State s, uint8_t a, size_t span, Out& out) const {
    auto& attempt = s.attempts[a];
    if (!attempt.uploaded[span] || attempt.deliveries[span]++ == kDeliveries) return;
    for (size_t key = kSpanStart[span]; key < kSpanStart[span + 1]; key++) {
      if (s.keys[key].version != 0) return;
      s.keys[key] = {s.keys[key].value, a, attempt.deliveries[span]};
    }
    // The home key's lock and the decision share an index row.
    if (broken == Broken::home_in_a_span && span == 0 && attempt.phase == Phase::decided)
      attempt.phase = Phase::forgotten;
    out.go(s, "prepare, and lose the reply");
    if (attempt.phase != Phase::running || attempt.version[span] != 0) return;
    attempt.version[span] = attempt.deliveries[span];
    out.go(s, "prepare");
  }

  // Resolves the keys from `first` to the end of their span or partition.
  void resolve(State s, uint8_t a, size_t first, Out& out) const {
    auto& attempt = s.attempts[a];
    if (attempt.phase < Phase::decided || (first == 2 && !s.split)) return;
    const size_t span = std::min<size_t>(first, 1), end = s.split ? first + 1 : kSpanStart[span + 1];
    for (size_t index = first; index < end; index++) {
      auto& key = s.keys[index];
      if (key.version != 0 && (key.attempt == a || broken == Broken::ignores_attempt) &&
          (key.version <= attempt.version[span] || broken == Broken::ignores_version))
        key = {static_cast<uint8_t>(key.value + 1)};
    }
    out.go(s, "resolve, and lose the reply");
    for (size_t index = first; index < (broken == Broken::ignores_split ? kSpanStart[span + 1] : end); index++)
      attempt.confirmed[index] = true;
    out.go(s, "resolve");
  }

  // A participant never commits a lock by itself. It aborts one whose attempt has ended and has no decision.
  void check_lock(State s, uint8_t a, size_t index, Out& out) const {
    auto& key = s.keys[index];
    if (key.version == 0 || key.attempt != a) return;
    if (s.attempts[a].phase == Phase::running && broken != Broken::aborts_while_running) return;
    if (s.attempts[a].phase == Phase::decided && broken != Broken::aborts_despite_decision) return;
    key = {key.value};
    out.go(s, "abort a lock");
  }

  Broken broken;
};

Found explore(Broken rule) { return Explorer<State>(Model{rule}).run({}, 1'000'000); }

TEST(LargeTxnModel, a_large_transaction_is_applied_entirely_and_at_most_once) {
  const auto found = explore(Broken::nothing);
  EXPECT_TRUE(found.exhausted && found.violation.empty()) << text_of(found);
}

TEST(LargeTxnModel, every_rule_is_needed) {
  constexpr std::pair<Broken, const char*> kMutants[] = {
      {Broken::ignores_missing_piece, kTorn}, {Broken::no_deduplication, kTwice},
      {Broken::decides_early, kTorn},         {Broken::home_in_a_span, kTorn},
      {Broken::ignores_attempt, kTwice},      {Broken::ignores_version, kTwice},
      {Broken::ignores_split, kTorn},         {Broken::forgets_early, kTorn},
      {Broken::aborts_while_running, kTorn},  {Broken::aborts_despite_decision, kTorn},
      {Broken::mark_ignores_locks, kTorn}};
  for (const auto& [rule, violation] : kMutants) {
    const auto found = explore(rule);
    EXPECT_EQ(found.violation, violation) << "rule " << static_cast<int>(rule) << ": " << text_of(found);
  }
}

}  // namespace
}  // namespace cantle::models::large_txn
