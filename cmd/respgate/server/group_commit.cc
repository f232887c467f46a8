#include "cmd/respgate/server/group_commit.h"

#include <algorithm>

#include "cmd/respgate/server/transaction.h"
#include "lib/client/retry_scope.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/key_mapping.h"

namespace cantle::respgate {

namespace {

constexpr int kRerunTimeDivisor = 4;
constexpr int kPauseTimeouts = 2;  // longer than a client's next attempt takes to fail

uint64_t replica_set_of(const model::Metadata& map, const std::string& key) {
  uint64_t sum = 0;
  if (const auto* partition = model::find_by_key(map, key))
    for (const auto& replica : partition->assignments)
      if (model::answers_reads(replica.state)) sum += std::hash<std::string>()(replica.server.name);
  return sum;
}

// A transaction on one partition is cheap and takes no locks, so it gains nothing by waiting.
GroupQueue::Job describe_job(uint64_t id, const Table& table, const std::vector<PlainRequest>& requests, bool is_part) {
  const auto map = is_part ? nullptr : table.client().map_in_hand(table.name());
  GroupQueue::Job job{.id = id, .ops = requests.size(), .may_wait = map && map->partitions.size() > 1};
  for (const auto& request : requests)
    job.bytes += request.key.size() + (request.value != nullptr ? request.value->size() : 0);
  if (!job.may_wait || requests[0].value == nullptr) return job;
  job.keys.reserve(requests.size());
  job.replica_sets.reserve(requests.size());
  for (const auto& request : requests) {
    job.keys.push_back(std::hash<std::string>()(request.key));
    job.replica_sets.push_back(replica_set_of(*map, request.key));
  }
  return job;
}

bool unit_timed_out(const Unit* unit) { return unit->error && is_try_again(*unit->error); }

}  // namespace

struct GroupCommit::Group {
  QueueId queue;
  uint64_t id = 0;
  std::vector<Member> members{};
  std::vector<size_t> op_of{};                 // for each request of each member
  std::vector<const PlainRequest*> last_of{};  // for each operation, the last request with its key
  base::Instant sent_at{};
  client::RetryCheck retry_check{};

  bool writes() const { return std::get<bool>(queue); }
  const Table& table() const { return members[0].job.table; }

  size_t refuse_retries() const {
    const auto elapsed = table().client().loop().now() - sent_at;
    size_t refused = 0;
    for (const auto& member : members) refused += respgate::refuse_retries(member.job.units, elapsed);
    return refused;
  }

  // One operation per key.
  std::vector<model::TxnOp> build_ops() {
    size_t count = 0;
    for (const auto& member : members) count += member.requests.size();
    absl::flat_hash_map<std::string_view, size_t> by_key;
    by_key.reserve(count);
    op_of.reserve(count);
    last_of.resize(count);
    for (const auto& member : members)
      for (const auto& request : member.requests) {
        op_of.push_back(by_key.try_emplace(request.key, by_key.size()).first->second);
        last_of[op_of.back()] = &request;
      }
    std::vector<model::TxnOp> ops(by_key.size());
    for (size_t i = 0; i < ops.size(); ++i) {
      ops[i].table = table().name();
      ops[i].key = last_of[i]->key;
      if (!writes()) continue;
      ops[i].op = model::TxnOpKind::put;
      ops[i].value = *last_of[i]->value;
      ops[i].ttl_ms = last_of[i]->ttl_ms;
    }
    return ops;
  }
};

void GroupCommit::submit(UnitJob job, std::vector<PlainRequest> requests, const model::PartitionId& partition) {
  if (paused(job.table)) return run_separately(std::move(job), false);
  auto& client = job.table.client();
  const QueueId id{&client, requests[0].value != nullptr, partition};
  auto& queue = queues_[id];
  queue.schedule.add(describe_job(++last_job_, job.table, requests, !partition.none()), client.loop().now());
  queue.waiting.emplace(last_job_, Member{std::move(job), std::move(requests)});
  start_soon(client, id);
}

// The jobs of this loop iteration can still join.
void GroupCommit::start_soon(client::Client& client, const QueueId& id) {
  if (!std::exchange(queues_.at(id).deferred, true))
    client.defer(lifetime_.guard([this, &client, id] { start_groups(client, id); }));
}

void GroupCommit::start_groups(client::Client& client, const QueueId& id) {
  const auto found = queues_.find(id);
  if (found == queues_.end()) return;
  auto& queue = found->second;
  queue.deferred = false;
  const auto now = client.loop().now();
  std::vector<std::shared_ptr<Group>> groups;
  for (const auto& taken : queue.schedule.take(now)) {
    auto& members = groups.emplace_back(std::make_shared<Group>(Group{id, taken.id}))->members;
    members.reserve(taken.jobs.size());
    for (const auto job : taken.jobs) members.push_back(std::move(queue.waiting.extract(job).mapped()));
  }
  if (const auto at = queue.schedule.next_deadline(now); at && (!queue.timer || *at < *queue.timer)) {
    queue.timer = at;
    client.after(*at - now, lifetime_.guard([this, &client, id, at] {
      const auto current = queues_.find(id);
      if (current == queues_.end() || current->second.timer != at) return;
      current->second.timer.reset();
      start_soon(client, id);
    }));
  }
  for (const auto& group : groups) send(group);  // may erase the queue
}

void GroupCommit::send(const std::shared_ptr<Group>& group) {
  const auto& table = group->table();
  const auto abandoned = [](const Member& each) { return is_cancelled(each.job.units.back()); };
  if (paused(table) || std::ranges::any_of(group->members, abandoned)) {
    end(*group);
    for (auto& member : group->members) run_separately(std::move(member.job), false);
    return;
  }
  client::TxnOptions options{.timeout = table.timeout()};
  options.fail_fast = true;
  options.partial = !group->writes() && group->members.size() > 1;
  group->sent_at = table.client().loop().now();
  // Nothing orders these writes before later ones, so one closed connection ends the retries for all.
  group->retry_check = [&sent = *group](base::Duration) { return sent.refuse_retries() == 0; };
  const client::RetryScope scope(std::shared_ptr<const client::RetryCheck>(group, &group->retry_check));
  table.transact(group->build_ops(), options, lifetime_.guard([this, group](base::Result<model::TxnReply> reply) {
    end(*group);
    if (!reply) return failed(*group, reply.error());
    if (!reply->committed) return failed(*group, {base::Code::conflict, "the transaction was refused"});
    group->writes() ? finish_writes(*group) : finish_reads(*group, reply->values);
  }));
}

void GroupCommit::end(const Group& group) {
  auto& queue = queues_.at(group.queue);
  queue.schedule.finished(group.id);
  if (queue.schedule.idle())
    queues_.erase(group.queue);
  else if (!queue.waiting.empty())
    start_soon(group.table().client(), group.queue);
}

void GroupCommit::finish_writes(Group& group) {
  for (const auto& [job, requests] : group.members) {
    for (auto* unit : job.units) finish_plain_set(*unit);
    if (on_written_)
      for (const auto& request : requests) on_written_(request.key);
    job.done();
  }
}

void GroupCommit::finish_reads(Group& group, std::vector<model::TxnValue>& values) {
  size_t first = 0;
  for (auto& [job, requests] : group.members) {
    size_t bytes = 0;
    for (size_t i = 0; i < requests.size() && bytes <= kGroupReplyBytes; ++i) {
      const size_t op = group.op_of[first + i];
      auto& state = values[op];
      if (state.skipped == true) break;
      auto record = group.last_of[op] == &requests[i] ? std::exchange(state.value, {}) : std::string(state.value);
      if (!finish_plain_get(*job.units[i], state.found, std::move(record))) break;
      bytes += job.units[i]->reply.bytes();
    }
    first += requests.size();
    std::erase_if(job.units, [](const Unit* unit) { return unit->finished; });
    job.units.empty() || bytes > kGroupReplyBytes ? job.done() : run_separately(std::move(job), false);
  }
}

void GroupCommit::failed(Group& group, const base::Error& error) {
  if (group.writes() && error.code == base::Code::outcome_unknown) {
    pause(group.table());
    const auto reply = resp_error(error, true);
    for (const auto& member : group.members) {
      for (auto* unit : member.job.units) abort_unit(*unit, reply);
      member.job.done();
    }
    return;
  }
  group.refuse_retries();  // running separately is a retry too
  for (auto& member : group.members) run_separately(std::move(member.job), is_try_again(error));
}

void GroupCommit::run_separately(UnitJob job, bool may_be_stalled) {
  // Another job's key may have used up the time.
  job.deadline = std::max(job.deadline, job.table.client().loop().now() + job.table.timeout() / kRerunTimeDivisor);
  stalled_ += may_be_stalled;
  job.done = [this, may_be_stalled, original = job] {
    stalled_ -= may_be_stalled;
    if (std::ranges::any_of(original.units, unit_timed_out)) pause(original.table);
    original.done();
  };
  run_(std::move(job));
}

bool GroupCommit::paused(const Table& table) const {
  return stalled_ > 0 || table.client().loop().now() < paused_until_;
}

void GroupCommit::pause(const Table& table) {
  paused_until_ = table.client().loop().now() + kPauseTimeouts * table.timeout();
}

}  // namespace cantle::respgate
