#include "cmd/partd/txn/lock_checker.h"

#include <algorithm>
#include <set>

#include "cmd/partd/engine/log/txn_entries.h"
#include "lib/base/log.h"

namespace cantle::partd::txn {

constexpr base::Duration kStatusOverdue = std::chrono::milliseconds(500);

void LockChecker::tick() {
  ticks_++;
  const auto now = loop_.now();
  std::map<Id, std::vector<model::TxnKey>> due;
  if (!engine_.txn_entries().empty())
    for (const auto& entry : quorum_.replicas.all()) {
      const auto& r = *entry.second;
      if (!r.machine->serving()) continue;
      engine_.txn_entries().each_lock(r.partition, {}, [&](const std::string& key, const model::TxnEntry& lock) {
        const auto [it, is_new] = watched_.try_emplace({r.partition, lock.attempt});
        auto& watched = it->second;
        if (is_new) watched = {now, now + kLockCheckAfter, r.name, lock.home};
        watched.seen = ticks_;
        if (!watched.busy && now >= watched.check_at) due[it->first].push_back({r.name, r.table, key, lock.version});
      });
    }
  std::erase_if(watched_, [&](const auto& entry) { return !entry.second.busy && entry.second.seen != ticks_; });
  std::set<model::AttemptId> stuck;
  for (const auto& [id, watched] : watched_)
    if (watched.unanswered || (watched.busy && now > watched.check_at + kStatusOverdue)) stuck.insert(id.second);
  quorum_.waits.set_stuck(std::move(stuck));
  for (const auto& [id, locks] : due) check(id, watched_.at(id), locks);
}

void LockChecker::check(const Id& id, Watched& watched, const std::vector<model::TxnKey>& locks) {
  watched.busy = true;
  model::TxnPartRequest request{watched.home.table, watched.home.table_uuid};
  request.attempt = id.second;
  request.home = watched.home;
  request.locks = locks;
  calls_.call(kStatus, std::move(request), kPeerCallMost,
              [this, &watched, attempt = id.second, locks](const base::Result<model::TxnPartReply>& status) {
                watched.busy = false;
                watched.unanswered = !status;
                watched.check_at = loop_.now() + kLockCheckAfter;
                if (status ? status->pending : status.error().code != base::Code::no_such_table) return;
                if (!status)
                  base::log(base::Level::warn, "txn-discarded",
                            {{"transaction", to_string(attempt)},
                             {"table", watched.table},
                             {"locks", std::to_string(locks.size())},
                             {"dropped_table", watched.home.table}});
                const auto [committed, aborted] =
                    proto::txn::split_locks(locks, status ? status->locks : std::vector<model::TxnKey>());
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
    if (age < kLockOld || std::exchange(reported, id.first) == id.first) continue;
    reply.problems.push_back(
        {"old-lock", watched.table, id.first,
         "a transaction has locked a key for " + std::to_string(base::to_ms(age) / 1000) +
             " s, because its home partition in table " + watched.home.table + " does not answer",
         "start or reconnect the servers of table " + watched.home.table + "; if they are lost, run zkctl recover"});
  }
  reply.counts.push_back({"txn_oldest_lock_ms", static_cast<uint64_t>(base::to_ms(oldest))});
}

}  // namespace cantle::partd::txn
