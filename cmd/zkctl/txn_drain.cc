#include "cmd/zkctl/txn_drain.h"

#include <algorithm>
#include <cstdio>
#include <set>
#include <utility>
#include <vector>

#include "cmd/zkctl/poll.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/messages/txn_peer_messages.h"
#include "lib/common/wire/codec.h"

namespace cantle::zkctl {

namespace {

constexpr base::Duration kDrainWait = std::chrono::seconds(5), kDrainCall = std::chrono::seconds(1);

// One round of txn.drain. Every live server of the table has an entry in `replies`.
struct DrainSurvey {
  client::MdClient::MapPtr map;
  std::map<model::ServerId, base::Result<model::TxnDrainReply>> replies{};
  std::set<model::PartitionId> led{};
  std::vector<model::ServerId> silent{};
};

// The locks on other servers reveal a transaction even if its home partition does not answer.
base::Result<DrainSurvey> survey_drain(Tool& tool, client::MdClient::MapPtr map, bool all_servers) {
  TRY_ASSIGN(const auto nodes, tool.nodes());
  std::set<model::ServerId> holders;
  for (const auto& partition : map->partitions)
    for (const auto& a : partition.assignments) holders.insert(a.server);
  DrainSurvey survey{std::move(map)};
  {
    Poll poll(tool, all_servers ? kDrainWait : kDrainCall);
    for (const auto& [id, node] : nodes)
      if (node.live_partd() && (all_servers || holders.contains(id)))
        poll.ask(node, kRpc.txn_drain, model::TxnDrainRequest{survey.map->name}, survey.replies);
    poll.wait();
  }
  for (const auto& [id, reply] : survey.replies) {
    if (!reply && reply.error().code == base::Code::denied) return base::fail(reply.error());
    if (reply)
      survey.led.insert(reply->led.begin(), reply->led.end());
    else
      survey.silent.push_back(id);
  }
  return survey;
}

// Every live server of the table must answer, because any of them can become a leader. Each partition needs the answer
// of its leader, because a follower may lack a committed decision.
bool is_drained(const DrainSurvey& survey) {
  for (const auto& partition : survey.map->partitions) {
    if (!survey.led.contains(partition.id)) return false;
    for (const auto& a : partition.assignments)
      if (const auto reply = survey.replies.find(a.server);
          reply != survey.replies.end() && (!reply->second || reply->second->unfinished != 0))
        return false;
  }
  return true;
}

bool has_live_majority(const DrainSurvey& survey, const model::Partition& partition) {
  size_t voters = 0, live = 0;
  for (const auto& a : partition.assignments) {
    if (!model::answers_reads(a.state)) continue;
    voters++;
    live += survey.replies.count(a.server);
  }
  return live > voters / 2;
}

// Whether another table may need a decision in this one. It needs a survey of all servers. A partition without a leader
// may have committed any transaction that holds a lock elsewhere.
bool needs_decisions(const DrainSurvey& survey) {
  std::set<model::AttemptId> decided, locked;
  for (const auto& [id, reply] : survey.replies) {
    if (!reply) continue;
    if (reply->unlisted != 0) return true;
    for (const auto& one : reply->at_risk)
      if (one.lock.table != survey.map->name) (one.committed ? decided : locked).insert(one.attempt);
  }
  bool unconfirmed = false, lost_majority = false;
  for (const auto& partition : survey.map->partitions) {
    if (survey.led.contains(partition.id)) continue;
    if (!locked.empty()) return true;
    (has_live_majority(survey, partition) ? unconfirmed : lost_majority) = true;
  }
  if (unconfirmed && !survey.silent.empty()) return true;
  // Without a majority, a decision stays after its locks are gone.
  return !decided.empty() && (!lost_majority || !survey.silent.empty());
}

base::Error drop_refusal(const DrainSurvey& survey) {
  return {base::Code::unavailable,
          "table " + survey.map->name + " was not dropped, because its transactions may be unfinished in other tables" +
              (survey.silent.empty() ? "" : " (no answer from " + join(survey.silent, ", ") + ")") +
              "; check zkctl status and retry, or add --force to lose their remaining writes"};
}

void warn_not_drained(const std::string& table) {
  std::fprintf(
      stderr,
      "warning: cannot confirm that the transactions of table %s have finished; any whose first key is in it "
      "may be applied only in part to other tables, whose servers then log txn-discarded; see cantle-guide(7)\n",
      table.c_str());
}

void name_transactions(Tool& tool, const DrainSurvey& survey) {
  LockNames names(tool);
  std::map<model::AttemptId, std::set<std::string>> locks;
  std::set<model::AttemptId> committed;
  for (const auto& [id, reply] : survey.replies) {
    if (!reply) continue;
    for (const auto& one : reply->at_risk) {
      locks[one.attempt].insert(names.describe(one.lock));
      if (one.committed) committed.insert(one.attempt);
    }
    if (reply->unlisted != 0)
      std::fprintf(stderr, "warning: %s has %s more locks of unfinished transactions than are listed\n",
                   id.name.c_str(), std::to_string(reply->unlisted).c_str());
  }
  for (const auto& [attempt, keys] : locks)
    for (const auto& key : keys)
      std::fprintf(stderr, "warning: transaction %s %s committed, and may lose its write to %s\n",
                   to_string(attempt).c_str(), committed.contains(attempt) ? "has" : "may have", key.c_str());
}

}  // namespace

base::Result<base::Instant> require_finished_transactions(Tool& tool, const std::string& table, base::Duration timeout,
                                                          bool force) {
  constexpr base::Instant kForever{base::Duration::max()};
  const auto began = tool.loop().refresh_now();
  for (bool all_servers = false;;) {
    TRY_ASSIGN(auto map, tool.map(table, timeout));
    if (map->replication != model::Replication::quorum) return kForever;
    const auto asked = tool.loop().refresh_now();
    const auto survey = survey_drain(tool, std::move(map), all_servers);
    if (!survey && survey.error().code == base::Code::denied)
      return base::fail(base::Code::denied,
                        "table " + table + " was not dropped, because a server refused to drain its transactions (" +
                            survey.error().text + "); run zkctl table drop as an operator");
    if (!survey) return base::fail(survey.error());
    if (is_drained(*survey)) return asked + model::kTxnDrainTime;
    const auto now = tool.loop().refresh_now();
    if (all_servers && (force || !needs_decisions(*survey))) {
      warn_not_drained(table);
      name_transactions(tool, *survey);
      return base::Instant{};
    }
    if (all_servers && now - began >= timeout) return base::fail(drop_refusal(*survey));
    all_servers = all_servers || survey->replies.empty() || now - began >= std::min(timeout, kDrainWait);
    // A server visits all its locks for each answer, and needs time to resolve them too.
    tool.loop().run_for(std::clamp<base::Duration>(2 * (now - asked), std::chrono::milliseconds(50), kDrainCall),
                        [] { return false; });
  }
}

base::Result<base::Instant> finish_transactions(Tool& tool, const std::string& table, base::Duration timeout,
                                                bool force) {
  auto until = require_finished_transactions(tool, table, timeout, force);
  // The drop is probably denied too, so any warning can wait.
  if (!until && until.error().code == base::Code::denied) return tool.loop().now();
  return until;
}

bool confirm_drained(Tool& tool, const std::string& table, base::Instant drained_until) {
  if (tool.loop().refresh_now() < drained_until) return true;
  if (drained_until != base::Instant{}) warn_not_drained(table);
  return false;
}

std::string LockNames::describe(const model::TxnKey& lock) {
  const auto [it, is_new] = maps_.try_emplace(lock.table);
  auto& map = it->second;
  if (is_new) map = tool_.map(lock.table, kDrainCall).value_or(nullptr);
  const bool known = map && map->table == lock.table_uuid;
  return (known ? "key '" + base::escape(model::key_mapping(*map).user_key(lock.key))
                : "routing key '" + base::escape(lock.key)) +
         "' of table " + base::printable(lock.table) + (model::is_span(lock) ? " and keys after it" : "");
}

}  // namespace cantle::zkctl
