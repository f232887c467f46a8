#include "cmd/partd/txn/lock_checker.h"

#include <algorithm>
#include <set>

#include "cmd/partd/txn/uploads.h"
#include "lib/common/base/log.h"

namespace cantle::partd::txn {

constexpr base::Duration kStatusOverdue = std::chrono::milliseconds(500);

void LockChecker::Due::add(const quorum::Replica& r, const std::string& key, const model::TxnEntry& lock) {
  const bool same_partition = std::exchange(partition, r.partition) == r.partition;
  if (count++ % kChunkKeys == 0 || !same_partition || !lock.large)
    locks.push_back({r.name, r.table, key, lock.version});
  if (!lock.large) return;
  locks.back().end.assign(key).push_back('\0');
  locks.back().version = std::max(locks.back().version, lock.version);
}

std::map<LockChecker::Id, LockChecker::Due> LockChecker::find_due() {
  constexpr base::Duration kRestPerLock = std::chrono::microseconds(3);  // keeps searches to a small share of the time
  const auto now = search_at_ = loop_.now();
  ticks_++;
  std::map<Id, Due> due;
  if (!entries_.empty())
    for (const auto& entry : quorum_.replicas.all()) {
      const auto& r = *entry.second;
      if (!r.machine->serving()) continue;
      entries_.each_lock(r.partition, {}, [&](const std::string& key, const model::TxnEntry& lock) {
        const auto [it, is_new] = watched_.try_emplace({lock.large ? model::PartitionId{} : r.partition, lock.attempt});
        auto& watched = it->second;
        if (is_new) watched = {now, now + kLockCheckAfter, r.name, lock.home, r.partition};
        watched.seen = ticks_;
        if (!watched.busy && !watched.releasing && now >= watched.check_at) due[it->first].add(r, key, lock);
        if (lock.large) search_at_ = search_at_ + kRestPerLock;
      });
    }
  std::erase_if(watched_, [&](const auto& entry) {
    return !entry.second.busy && !entry.second.releasing && entry.second.seen != ticks_;
  });
  return due;
}

void LockChecker::tick() {
  const auto now = loop_.now();
  const auto due = now >= search_at_ ? find_due() : std::map<Id, Due>();
  std::set<model::AttemptId> stuck;
  for (const auto& [id, watched] : watched_)
    if (watched.unanswered || (watched.busy && now > watched.check_at + kStatusOverdue)) stuck.insert(id.second);
  quorum_.waits.set_stuck(std::move(stuck));
  // A lock that its transaction has left behind soon becomes the oldest.
  std::multimap<base::Instant, Id> by_age;
  for (const auto& [id, locks] : due) by_age.emplace(watched_.at(id).since, id);
  for (const auto& [since, id] : by_age)
    if (const auto coordinator = coordinator_of(watched_.at(id).home); pacer_.may_ask(coordinator, now))
      check(id, due.at(id), coordinator);
}

model::ServerId LockChecker::coordinator_of(const model::TxnKey& home) const {
  const auto map = quorum_.tables.installed(home.table);
  const auto* partition = map && !map->dropped ? map->find(home.key) : nullptr;
  return partition != nullptr ? quorum_.router.remote_leader(partition->id).value_or(model::ServerId())
                              : model::ServerId();
}

void LockChecker::check(const Id& id, const Due& due, const model::ServerId& coordinator) {
  auto& watched = watched_.at(id);
  checks_++;
  const bool large = id.first.none();
  watched.busy = true;
  watched.check_at = loop_.now();
  model::TxnPartRequest request{watched.home.table, watched.home.table_uuid};
  request.attempt = id.second;
  request.home = watched.home;
  if (!large) request.locks = due.locks;
  calls_.call(
      kStatus, std::move(request), kPeerCallMost,
      [this, &watched, attempt = id.second, due, large, coordinator](const base::Result<model::TxnPartReply>& status) {
        watched.busy = false;
        watched.unanswered = !status;
        const bool pending = status && status->pending;
        watched.check_at = loop_.now() + (pending ? watched.delay.next() : kLockCheckAfter);
        if (pending) pacer_.still_pending(coordinator, loop_.now());
        if (status ? status->pending : status.error().code != base::Code::no_such_table) return;
        if (!status)
          base::log(base::Level::warn, "txn-discarded",
                    {{"transaction", to_string(attempt)},
                     {"table", watched.table},
                     {"locks", std::to_string(due.count)},
                     {"dropped_table", watched.home.table}});
        watched.releasing = large;
        if (large)
          return calls_.resolve(attempt, due.locks, false, [&watched](const auto&) { watched.releasing = false; });
        const auto [committed, aborted] =
            proto::txn::split_locks(due.locks, status ? status->locks : std::vector<model::TxnKey>());
        calls_.resolve(attempt, committed, true, nullptr);
        calls_.resolve(attempt, aborted, false, nullptr);
      });
}

void LockChecker::report(model::StatusReply& reply) const {
  base::Duration oldest{};
  model::PartitionId reported;
  for (const auto& [id, watched] : watched_) {
    const auto age = loop_.now() - watched.since;
    oldest = std::max(oldest, age);
    // A large transaction can take as long to resolve its locks as to take them.
    if (age < (id.first.none() && !watched.unanswered ? 2 : 1) * kLockOld) continue;
    if (std::exchange(reported, watched.partition) == watched.partition) continue;
    reply.problems.push_back(
        {"old-lock", watched.table, watched.partition,
         "a transaction has locked a key for " + std::to_string(base::to_ms(age) / 1000) +
             " s, because its home partition in table " + watched.home.table + " does not answer",
         "start or reconnect the servers of table " + watched.home.table + "; if they are lost, run zkctl recover"});
  }
  reply.counts.push_back({"txn_lock_checks", checks_});
  reply.counts.push_back({"txn_oldest_lock_ms", static_cast<uint64_t>(base::to_ms(oldest))});
}

}  // namespace cantle::partd::txn
