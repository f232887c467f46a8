#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <memory>
#include <random>

#include "cmd/partd/tombstones/logic/collection.h"
#include "cmd/partd/tombstones/logic/fence.h"
#include "cmd/partd/tombstones/logic/stamp_holds.h"

namespace cantle::proto::tombstones {
namespace {

using model::RowVersion;
using model::Version;
using namespace std::chrono_literals;

Version at_ms(uint64_t ms) { return Version::make(ms, 0, {1}, {1}); }

// Replicas of one push partition. Every record can be delivered again at any time, effects and answers are delayed,
// reordered and lost, clocks disagree by more than the grace period, and servers restart or stay down.
class TombstoneWorld {
 public:
  explicit TombstoneWorld(uint64_t seed) : random_(seed), replicas_(1 + seed % 4) {
    for (auto& r : replicas_) restart(r);
  }

  void run_with_faults() {
    for (int i = 0; i < 2000; i++) {
      ms_ += 10;
      auto& r = replicas_[pick(replicas_.size())];
      const auto dice = pick(200);
      if (dice < 8)
        write(r);
      else if (dice < 9)
        restart(r);
      else if (dice < 10)
        r.down_until = ms_ + pick(2000);
      else if (dice < 11)
        r.skew = pick(1000);
      else if (dice < 40 && !log_.empty())
        deliver(r, log_[pick(log_.size())]);
      else if (dice < 70 && !log_.empty())
        deliver(r, log_[log_.size() - 1 - pick(std::min<size_t>(log_.size(), 4))]);
      else if (dice < 90)
        step(r, Tick{});
      else
        for (int n = 0; n < 3; n++) run_one();
    }
  }

  // Afterwards each replica must hold exactly the newest accepted put of each key, and no tombstone.
  void settle_and_check() {
    faults_ = false;
    ms_ += 2000;
    for (int pass = 0; pass < 2; pass++) {
      for (auto& r : replicas_)
        for (const auto& row : log_) deliver(r, row);
      for (int i = 0; i < 15; i++) {
        ms_ += 200;
        for (auto& r : replicas_) step(r, Tick{});
        while (!pending_.empty()) run_one();
      }
    }
    std::map<std::string, Version> expected;
    for (const auto& [key, row] : newest_)
      if (!row.deleted) expected[key] = row.version;
    for (const auto& r : replicas_) {
      std::map<std::string, Version> held;
      for (const auto& [key, row] : r.rows) held[key] = row.version;
      EXPECT_EQ(held, expected);
    }
  }
  size_t erased() const { return erased_.size(); }

 private:
  using Rows = std::map<std::string, RowVersion>;
  struct Replica {
    Rows rows;
    model::TombstoneState state;
    std::shared_ptr<Collection> machine;
    uint64_t down_until = 0, skew = 0;
  };

  size_t pick(size_t n) { return random_() % n; }
  base::Instant now() const { return base::Instant{std::chrono::milliseconds(ms_)}; }
  void restart(Replica& r) { r.machine = std::make_shared<Collection>(false, replicas_.size() - 1, now()); }
  static bool has(const Rows& rows, const RowVersion& row) {
    return rows.contains(row.key) && rows.at(row.key).version >= row.version;
  }
  View view(const Replica& r) const {
    const bool any = std::any_of(r.rows.begin(), r.rows.end(), [](const auto& row) { return row.second.deleted; });
    return {now(), ms_ + r.skew, 300ms, any, r.state.floor, r.state.horizon.highest(), {}, {}, 0};
  }

  void write(Replica& r) {
    const uint64_t age = pick(4) == 0 ? pick(3000) : 0;  // a retry with an explicit version
    const RowVersion row{std::to_string(pick(10)), Version::make(ms_ - age, 0, {1}, {ms_}), pick(2) == 0};
    if (row.version <= r.state.floor) return;
    log_.push_back(row);
    for (auto* rows : {&r.rows, &newest_})
      if (!has(*rows, row)) (*rows)[row.key] = row;
  }
  void deliver(Replica& r, const RowVersion& row) {
    if (ms_ < r.down_until || drops(r.state, {Standing::Sender::serving, true}, false, row.key, row.version)) return;
    if (!has(r.rows, row)) r.rows[row.key] = row;
    check_stays_deleted(row.key);
  }
  void check_stays_deleted(const std::string& key) {
    if (!has(erased_, newest_.at(key))) return;
    for (const auto& r : replicas_) EXPECT_TRUE(!r.rows.contains(key) || r.rows.at(key).deleted) << key;
  }

  void step(Replica& r, const Input& input) {
    for (const auto& effect : r.machine->step(view(r), input))
      pending_.emplace_back([this, &r, machine = r.machine, effect] {
        const Input result = lost() ? Failed{} : std::visit([&](const auto& e) { return this->perform(r, e); }, effect);
        pending_.emplace_back([this, &r, machine, result] {
          if (r.machine == machine) step(r, lost() ? Failed{} : result);
        });
      });
  }
  bool lost() { return faults_ && pick(40) == 0; }
  void run_one() {
    if (pending_.empty()) return;
    std::swap(pending_[pick(pending_.size())], pending_.back());
    const auto next = std::move(pending_.back());
    pending_.pop_back();
    next();
  }

  Input perform(Replica& r, const StoreFloor& e) {
    r.state.floor = std::max(r.state.floor, e.version);
    return Stored{};
  }
  Input perform(Replica& r, const StoreHorizon& e) {
    for (const auto& other : replicas_) EXPECT_LE(e.version, other.state.floor);
    r.state.raise({{{{}, e.version}}, {}}, {});
    return Stored{};
  }
  Input perform(Replica&, const StoreMark&) {
    ADD_FAILURE() << "a push replica stored a mark";
    return Failed{};
  }
  Input perform(Replica& r, const Scan& e) {
    Scanned page;
    auto it = r.rows.lower_bound(e.from);
    for (int n = 0; n < 4 && it != r.rows.end(); n++, ++it)
      if (e.selects(it->second.version, it->second.deleted)) page.rows.push_back(it->second);
    if (it != r.rows.end()) page.next = it->first;
    if (e.purpose != Scan::Purpose::erase) return page;
    for (const auto& row : page.rows) {
      for (const auto& other : replicas_) EXPECT_LE(row.version, other.state.horizon.highest());
      r.rows.erase(row.key);
      if (!has(erased_, row)) erased_[row.key] = row;
      check_stays_deleted(row.key);
    }
    return page;
  }
  Input perform(Replica& r, const Sync& e) {
    auto& peer = replicas_[(static_cast<size_t>(&r - replicas_.data()) + 1 + e.peer) % replicas_.size()];
    if (ms_ < peer.down_until) return Failed{};
    step(peer, Asked{e.target});
    const auto seen = view(peer);
    const auto held = [&](const RowVersion& row) { return row.version <= seen.horizon || has(peer.rows, row); };
    return Synced{e.peer,
                  {peer.machine->verified(seen), seen.horizon, std::all_of(e.rows.begin(), e.rows.end(), held)}};
  }

  std::mt19937_64 random_;
  std::vector<Replica> replicas_;
  uint64_t ms_ = 100000;
  bool faults_ = true;
  std::vector<RowVersion> log_;
  Rows newest_, erased_;
  std::vector<std::function<void()>> pending_;
};

TEST(Tombstones, all_are_collected_and_no_key_is_resurrected_or_lost) {
  size_t erased_under_faults = 0;
  for (uint64_t seed = 1; seed <= 200 && !HasFailure(); seed++) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    TombstoneWorld world(seed);
    world.run_with_faults();
    erased_under_faults += world.erased();
    world.settle_and_check();
  }
  EXPECT_GT(erased_under_faults, 1000U);
}

TEST(Tombstones, a_peer_with_a_fast_clock_cannot_shorten_the_grace_period) {
  Collection machine(false, 2, {});
  const View view{{}, 100000, 10s, false, {}, {}, {}, {}, 0};
  EXPECT_TRUE(machine.step(view, Asked{at_ms(90000)}).empty());
  EXPECT_EQ(std::get<StoreFloor>(machine.step(view, Asked{at_ms(89999)}).at(0)).version, at_ms(89999));
}

TEST(Tombstones, a_quorum_replica_erases_what_it_had_applied_one_grace_period_ago) {
  Collection machine(true, 0, {});
  View view{base::Instant{1s}, 100000, 10s, true, {}, {}, {7}, {}, 0};
  const auto mark = std::get<StoreMark>(machine.step(view, Tick{}).at(0));
  view.mark = mark.lsn;
  view.mark_ms = mark.wall;
  view.applied = {20};
  view.wall += 9999;
  EXPECT_TRUE(machine.step(view, Stored{}).empty());
  view.wall++;
  const auto scan = std::get<Scan>(machine.step(view, Tick{}).at(0));
  EXPECT_TRUE(scan.selects(model::quorum_version({3}, {7}), true));
  EXPECT_FALSE(scan.selects(model::quorum_version({3}, {7}), false));
  EXPECT_FALSE(scan.selects(model::quorum_version({3}, {8}), true));
  EXPECT_EQ(std::get<StoreMark>(machine.step(view, Scanned{}).at(0)).lsn, model::Lsn{20});
}

TEST(Tombstones, early_collection_stops_at_the_oldest_stamp) {
  View view;
  view.grace = 24h;
  view.early_grace = 30s;
  view.applied = {20};
  view.oldest_stamp = model::Lsn{7};
  Collection machine(true, 0, view.now);
  const auto erases_through = [&]() -> std::optional<uint64_t> {
    machine.step(view, Tick{});
    view.now = view.now + 30s;
    const auto effects = machine.step(view, Tick{});
    if (effects.empty()) return std::nullopt;
    machine.step(view, Scanned{});
    return model::quorum_lsn(std::get<Scan>(effects[0]).through).value;
  };
  EXPECT_EQ(erases_through(), 7U);
  EXPECT_EQ(erases_through(), std::nullopt);
  view.oldest_stamp.reset();
  EXPECT_EQ(erases_through(), 20U);
}

TEST(Tombstones, each_stamp_is_held_for_its_time_although_more_keep_coming) {
  StampHolds holds;
  base::Instant now{};
  for (uint64_t second = 0; second < 500; second++, now = now + 1s) {
    holds.add({}, {second}, now, 80s);
    holds.expire(now);
    const auto age = second - holds.oldest({}).value_or(model::Lsn{second}).value;
    EXPECT_GE(age, std::min<uint64_t>(second, 79));
    EXPECT_LE(age, 90U);
  }
  holds.expire(now + 90s);
  EXPECT_TRUE(holds.empty());
}

TEST(Tombstones, only_an_incomplete_replica_takes_old_records_and_only_from_a_current_index) {
  using Sender = Standing::Sender;
  model::TombstoneState state;
  state.raise({{{{}, at_ms(10)}}, {}}, {});
  state.floor = at_ms(20);
  for (const auto sender : {Sender::serving, Sender::filling, Sender::ancestor, Sender::removed}) {
    EXPECT_TRUE(drops(state, {sender, true}, true, "k", at_ms(10)));
    EXPECT_TRUE(drops(state, {sender, false}, false, "k", at_ms(10)));
    EXPECT_EQ(drops(state, {sender, false}, true, "k", at_ms(10)),
              sender == Sender::filling || sender == Sender::removed);
    EXPECT_EQ(drops(state, {sender, true}, false, "k", at_ms(20)),
              sender == Sender::ancestor || sender == Sender::removed);
    EXPECT_FALSE(drops(state, {sender, true}, false, "k", at_ms(21)));
  }
  const Standing inherited{Sender::ancestor, true, true};
  EXPECT_TRUE(drops(state, inherited, false, "k", at_ms(10)));
  EXPECT_FALSE(drops(state, inherited, false, "k", at_ms(20)));
}

}  // namespace
}  // namespace cantle::proto::tombstones
