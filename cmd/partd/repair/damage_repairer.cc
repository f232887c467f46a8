#include "cmd/partd/repair/damage_repairer.h"

#include <algorithm>
#include <set>
#include <utility>

#include "cmd/partd/engine/index/index_integrity.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/repair/logic/gap_repair.h"
#include "lib/common/base/log.h"

namespace cantle::partd {
namespace {

using base::Code;
using Verdict = repair::GapRepair::Verdict;

constexpr base::Duration kPollEvery = std::chrono::milliseconds(250);
constexpr base::Duration kRetryAfter = std::chrono::seconds(2);
constexpr size_t kBackgroundMax = 16;  // repairs at once
constexpr size_t kWaitersMax = 1024;
constexpr uint32_t kClientRetryMs = 100;

std::string describe(const model::Interval& gap) { return "checksum mismatch in key range " + to_string(gap); }

base::Status not_yet(const model::Interval& gap, const std::string& why) {
  base::Error error(Code::unavailable, describe(gap) + ", not repaired yet: " + why);
  error.retry_after_ms = kClientRetryMs;
  return base::fail(std::move(error));
}

base::Status no_good_copy(const model::Interval& gap, const std::string& table) {
  return base::fail(Code::corrupt, describe(gap) + " and no replica has an intact copy; run 'partc repair " + table +
                                       " --accept-loss' to discard the damaged records, then write them again");
}

}  // namespace

DamageRepairer::DamageRepairer(io::Loop& loop, store::Engine& engine, ReplicaAccess& access)
    : loop_(loop), engine_(engine), access_(access), timer_(loop, [this] { poll(); }) {
  timer_.start(kPollEvery, kPollEvery);
}

void DamageRepairer::poll() {
  std::set<Key> damaged;
  for (const auto& damage : engine_.integrity().damaged()) damaged.emplace(damage.partition, damage.interval);
  std::erase_if(gaps_, [&](const auto& gap) { return gap.second.waiters.empty() && !damaged.contains(gap.first); });
  // Longest overdue first, so that ranges that keep failing do not starve the others.
  std::multimap<base::Instant, Key> due;
  for (const auto& key : damaged) {
    const auto known = gaps_.find(key);
    if (known == gaps_.end())
      due.emplace(base::Instant{}, key);
    else if (known->second.waiters.empty() && known->second.retry_at <= loop_.now())
      due.emplace(known->second.retry_at, key);
  }
  for (const auto& [at, key] : due)
    if (waiters_ < kBackgroundMax) repair_gap(key.first, key.second, false, [](const Outcome&) {});
}

void DamageRepairer::repair_gap(const model::PartitionId& partition, const model::Interval& gap, bool accept_loss,
                                Done done) {
  if (waiters_ >= kWaitersMax)
    return done({not_yet(gap, "too many requests are waiting (limit " + std::to_string(kWaitersMax) + ")")});
  const Key key{partition, gap};
  const auto [it, added] = gaps_.try_emplace(key);
  if (added) {
    found_++;
    base::log(base::Level::error, "damage-found", {{"partition", to_string(partition)}, {"range", to_string(gap)}});
  }
  auto& state = it->second;
  const bool running = !state.waiters.empty();
  if (running && accept_loss && !state.accept_loss)
    done = [this, key, done](const Outcome& outcome) {
      outcome.status ? done(outcome) : repair_gap(key.first, key.second, true, done);
    };
  waiters_++;
  state.waiters.push_back(std::move(done));
  if (running) return;
  state.accept_loss = accept_loss;
  start(key, accept_loss);
}

void DamageRepairer::start(const Key& key, bool accept_loss) {
  const auto replica = access_.find(key.first);
  if (!replica) return finish(key, {not_yet(key.second, replica.error().text)});
  const auto lsn = engine_.replicas().visible(key.first);
  const auto machine = std::make_shared<repair::GapRepair>(*replica, key.second.intersect(replica->interval), lsn,
                                                           accept_loss, loop_.now());
  access_.run(machine, [this, key, machine, lsn](uint64_t sent) {
    const auto verdict = machine->verdict();
    if (verdict == Verdict::no_good_copy)
      return finish(key, {no_good_copy(key.second, machine->replica().table), false, sent});
    if (verdict == Verdict::retry) {
      const auto& why = machine->failures();
      return finish(key, {not_yet(key.second, why.empty() ? "this replica is catching up" : why), false, sent});
    }
    // The peer has confirmed that its log matches up to `lsn` only.
    const auto rows = machine->take_rows();
    const auto foreign = [&](const model::RepairRow& row) {
      const auto at = model::quorum_lsn(row.version);
      return at > lsn && access_.epoch_at(key.first, at) != model::quorum_epoch(row.version);
    };
    if (machine->replica().quorum && std::any_of(rows.begin(), rows.end(), foreign))
      return finish(key, {not_yet(key.second, "a peer's log has diverged"), false, sent});
    const auto written = [this, key, verdict, sent](const base::Status& stored) {
      if (!stored) return finish(key, {not_yet(key.second, stored.error().text), false, sent});
      finish(key, {base::ok(), verdict == Verdict::discard, sent});
    };
    if (verdict == Verdict::discard) return access_.write_change(machine->replica(), key.second, rows, written);
    access_.write(machine->replica(), key.second, rows, written);
  });
}

void DamageRepairer::finish(const Key& key, const Outcome& outcome) {
  auto& gap = gaps_.at(key);
  const auto waiters = std::exchange(gap.waiters, {});
  waiters_ -= waiters.size();
  if (outcome.status) {
    (outcome.lost ? lost_ : repaired_)++;
    base::log(base::Level::warn, outcome.lost ? "damage-discarded" : "damage-repaired",
              {{"partition", to_string(key.first)}, {"range", to_string(key.second)}});
    gaps_.erase(key);
  } else {
    if (!gap.failure || gap.failure->code != outcome.status.error().code)
      base::log(base::Level::error, "damage-remains",
                {{"partition", to_string(key.first)}, {"why", outcome.status.error().text}});
    gap.failure = outcome.status.error();
    gap.retry_at = loop_.now() + kRetryAfter;
  }
  for (const auto& done : waiters) done(outcome);
}

void DamageRepairer::report(model::StatusReply& status) const {
  status.counts.push_back({"damage_found", found_});
  status.counts.push_back({"damage_repaired", repaired_});
  status.counts.push_back({"damage_discarded", lost_});
  std::set<model::PartitionId> reported;
  for (const auto& damage : engine_.integrity().damaged()) {
    if (!reported.insert(damage.partition).second) continue;
    const auto replica = access_.find(damage.partition);
    if (!replica) continue;
    const auto known = gaps_.find({damage.partition, damage.interval});
    const auto failure = known == gaps_.end() ? std::nullopt : known->second.failure;
    const bool hopeless = failure && failure->code == Code::corrupt;
    status.problems.push_back({"damaged", replica->table, damage.partition,
                               failure ? failure->text : describe(damage.interval),
                               "partc repair " + replica->table + (hopeless ? " --accept-loss" : "")});
  }
}

}  // namespace cantle::partd
