#include "cmd/respgate/server/executor.h"

#include <algorithm>

#include "cmd/respgate/server/plain_request.h"
#include "cmd/respgate/server/transaction.h"
#include "cmd/respgate/txn/prefetch.h"
#include "lib/common/io/loop.h"

namespace cantle::respgate {

namespace {

constexpr int kDeadlineLossDivisor = 10;
constexpr int kQueueGraceDivisor = 4;
constexpr std::chrono::seconds kContendedTime{5};
constexpr std::chrono::milliseconds kCommitDelay{2}, kContendedCommitDelay{8};
constexpr size_t kContendedKeysMax = 65536, kContendedKeysPerJob = 64;
constexpr size_t kRunningPartsMax = kFibersMax / 4;  // each may need a fiber
constexpr size_t kReplyingPartsMax = 16;             // of one job; each may collect kGroupReplyBytes
constexpr size_t kPlainMgetKeysMax = 256;            // a transaction yields to other commands, and counts its memory

bool only_overwrites(const Unit* unit) {
  return !unit->exec && !unit->steps[0].ready && unit->event_classes.empty() &&
         is_blind_write(*unit->steps[0].command, unit->steps[0].args);
}

bool publishes(const Unit* unit) {
  return !unit->event_classes.empty() ||
         std::ranges::any_of(unit->steps, [](const Step& step) { return step.command->name == "publish"; });
}

bool made_progress(const UnitJob& job) { return std::ranges::any_of(job.units, &Unit::finished); }

// Whether all units are plain reads of one collection or other key that is costly to load.
bool read_one_key(const std::vector<Unit*>& units) {
  return std::ranges::all_of(units, [&](const Unit* unit) {
    if (unit->exec || may_write(*unit) || unit->steps[0].ready) return false;
    const auto& step = unit->steps[0];
    return step.command->keys.last == 1 && step.command->name != "get" && step.args[1] == units[0]->steps[0].args[1];
  });
}

bool finish_plain_mget(Unit& unit, std::vector<model::TxnValue>& values) {
  if (std::ranges::any_of(values, [](const model::TxnValue& state) { return is_tagged(state.value); })) return false;
  unit.reply = {.kind = Reply::Kind::array};
  unit.reply.items.reserve(values.size());
  unit.hits = unit.misses = 0;
  for (auto& state : values) {
    ++(state.found ? unit.hits : unit.misses);
    unit.reply.items.push_back(state.found ? Reply::bulk(std::move(state.value)) : Reply::null());
    unit.reply.item_bytes += unit.reply.items.back().bytes();
  }
  unit.finished = true;
  return true;
}

// An MGET of ordinary strings is one atomic read. Like a plain request, it needs no fiber or workspace.
// False unless the job is a single MGET of ordinary keys. Otherwise it takes the job, and passes it to `run` if a
// value must be decoded or the values do not fit in one read.
bool send_plain_mget(UnitJob& job, GroupCommit::RunSeparately run) {
  const auto& unit = *job.units[0];
  if (job.units.size() > 1 || unit.exec || unit.abandoned || unit.lists_keys) return false;
  const auto& step = unit.steps[0];
  if (step.ready || step.command->name != "mget" || step.args.size() - 1 > kPlainMgetKeysMax) return false;
  std::vector<model::TxnOp> gets(step.args.size() - 1);
  for (size_t i = 0; i < gets.size(); ++i) {
    gets[i].table = job.table.name();
    gets[i].key = stored_key(step.db, step.args[i + 1]);
    if (is_digest_key(gets[i].key)) return false;
  }
  const auto sent = std::make_shared<UnitJob>(std::move(job));
  sent->table.transact(std::move(gets), {.timeout = sent->table.timeout()},
                       [sent, run = std::move(run)](base::Result<model::TxnReply> reply) {
                         if (!reply && reply.error().code != base::Code::too_large)
                           abort_unit(*sent->units[0], resp_error(reply.error(), false));
                         else if (!reply || !finish_plain_mget(*sent->units[0], reply->values))
                           return run(*sent);
                         sent->done();
                       });
  return true;
}

}  // namespace

void Executor::submit(const Table& table, std::vector<Unit*> units, std::function<void()> done) {
  trim_to_group(units);
  if (!event_classes.empty())
    for (auto* unit : units)
      if (may_write(*unit) && !unit->steps[0].command->has(Command::internal)) unit->event_classes = event_classes;
  UnitJob job{table, std::move(units), table.client().loop().now() + table.timeout(), std::move(done)};
  if (table.snapshot() || std::ranges::any_of(job.units, &Unit::unshared)) return start(std::move(job));
  const bool divides = (order_by_slot || job.units[0]->by_slot) && event_classes.empty();
  if (const auto map = divides && job.units.size() > 1 ? table.client().map_in_hand(table.name()) : nullptr)
    if (auto parts = divide_by_slot(*map, job.units);
        !parts.empty() && (parts.size() <= kReplyingPartsMax || std::ranges::all_of(job.units, only_overwrites)))
      return submit_parts(job, std::move(parts));
  submit_in_order(std::move(job));
}

// The caller submits the parts that find no room again.
void Executor::submit_parts(const UnitJob& job, std::vector<PipelinePart> parts) {
  struct Join {
    size_t left;
    std::function<void()> done;
  };
  parts.resize(std::min(parts.size(), running_parts_ < kRunningPartsMax ? kRunningPartsMax - running_parts_ : 1));
  running_parts_ += parts.size();
  const auto join = std::make_shared<Join>(Join{parts.size(), job.done});
  const auto done = [this, join] {
    --running_parts_;
    if (--join->left == 0) join->done();
  };
  for (auto& part : parts) submit_in_order({job.table, std::move(part.units), job.deadline, done}, part.partition);
}

void Executor::submit_in_order(UnitJob job, const model::PartitionId& partition) {
  if (job.units.size() > 1 || !partition.none())
    if (auto requests = mergeable_requests(job); !requests.empty())
      return groups_.submit(std::move(job), std::move(requests), partition);
  if (job.units.size() == 1)
    if (auto request = unqueued_request(job.table, *job.units[0]))
      return send_plain(std::move(job), std::move(*request));
  if (send_plain_mget(job, [this](UnitJob again) { start(std::move(again)); })) return;
  if (read_one_key(job.units)) return batch_read(std::move(job));
  queue_or_start(std::move(job));
}

Executor::Key Executor::key_of(const Table& table, std::string_view key) {
  return {&table.client(), std::hash<std::string_view>()(key)};
}

// A plain request that would not abort a transaction in progress.
std::optional<PlainRequest> Executor::unqueued_request(const Table& table, const Unit& unit) const {
  auto request = plain_request(unit);
  if (request && request->value != nullptr && !holders_.empty() && holders_.contains(key_of(table, request->key)))
    request.reset();
  return request;
}

// Empty unless all units are plain reads, or all are plain writes.
std::vector<PlainRequest> Executor::mergeable_requests(const UnitJob& job) const {
  std::vector<PlainRequest> requests;
  const bool writes = may_write(*job.units[0]);
  if (!writes && job.units[0]->expects_large_reply) return {};
  for (const auto* unit : job.units) {
    auto request = unqueued_request(job.table, *unit);
    if (!request || (request->value != nullptr) != writes) return {};
    if (requests.empty()) requests.reserve(job.units.size());
    requests.push_back(std::move(*request));
  }
  return requests;
}

void Executor::send_plain(UnitJob job, PlainRequest request) {
  const auto sent = std::make_shared<UnitJob>(std::move(job));
  const auto& table = sent->table;
  if (request.value != nullptr) {
    const auto check = std::make_shared<const client::RetryCheck>(
        [&units = sent->units](base::Duration elapsed) { return refuse_retries(units, elapsed) == 0; });
    const client::RetryScope scope(check);
    auto written = [this, sent, check, key = request.key](const base::Result<model::WriteReply>& reply) {
      auto& unit = *sent->units[0];
      reply ? finish_plain_set(unit) : abort_unit(unit, resp_error(reply.error(), true));
      if (reply && on_written) on_written(key);
      sent->done();
    };
    return table.client().put(table.name(), std::move(request.key), *request.value,
                              {.timeout = table.timeout(), .ttl_ms = request.ttl_ms}, std::move(written));
  }
  table.client().get(table.name(), std::move(request.key), {model::Level::linearizable, table.timeout()},
                     [this, sent](base::Result<model::GetReply> reply) {
                       auto& unit = *sent->units[0];
                       if (!reply && reply.error().code != base::Code::not_found)
                         abort_unit(unit, resp_error(reply.error(), false));
                       else if (!finish_plain_get(unit, reply.has_value(), reply ? std::move(reply->value) : ""))
                         return start(*sent);
                       sent->done();
                     });
}

void Executor::batch_read(UnitJob job) {
  if (reads_.empty()) job.table.client().loop().defer(lifetime_.guard([this] { start_reads(); }));
  const auto [open, is_new] = open_reads_.try_emplace(key_of(job.table, job.units[0]->steps[0].args[1]));
  if (is_new || reads_[open->second].job.units.size() + job.units.size() > kUnitsPerTransaction) {
    open->second = reads_.size();
    return reads_.push_back({std::move(job)});
  }
  auto& batch = reads_[open->second];
  batch.job.units.insert(batch.job.units.end(), job.units.begin(), job.units.end());
  batch.others_done.push_back(std::move(job.done));
}

void Executor::start_reads() {
  open_reads_.clear();
  for (auto& batch : std::exchange(reads_, {})) {
    if (!batch.others_done.empty())
      batch.job.done = [first = batch.job.done, others = std::move(batch.others_done)] {
        for (const auto& done : others) done();
        first();  // last, because it may be the only job that made progress
      };
    start(std::move(batch.job));
  }
}

void Executor::queue_or_start(UnitJob job) {
  decltype(Writer::keys) keys;
  for (const auto* unit : job.units)
    if (may_write(*unit))
      for (const auto& key : declared_keys(*unit)) keys.push_back(key_of(job.table, key));
  if (!keys.empty() && std::ranges::any_of(job.units, publishes))
    keys.insert(keys.begin(), key_of(job.table, message_key(0)));
  const auto* const held = std::ranges::find_if(keys, [this](const Key& key) { return holders_.contains(key); });
  const bool wait = held != keys.end();
  // A blind write cannot be aborted, so nothing needs to wait for it.
  if (!wait && (keys.empty() || std::ranges::all_of(job.units, only_overwrites))) return start(std::move(job));
  const auto queue = wait ? holders_[*held] : std::make_shared<Queue>();
  queue->waiting.push_back({std::move(job), std::move(keys)});
  if (!wait) return run_next(queue);
  if (queue->delay.arrived(queue->waiting.size()))
    queue->waiting.front().job.table.client().loop().defer(lifetime_.guard([this, queue] { run_next(queue); }));
}

void Executor::run_next(const std::shared_ptr<Queue>& queue) {
  for (const auto& writer : std::exchange(queue->running, {}))
    for (const auto& key : writer.keys)
      if (const auto held = holders_.find(key); held != holders_.end() && held->second == queue) holders_.erase(held);
  auto& waiting = queue->waiting;
  if (waiting.empty()) return;

  const auto& oldest = waiting.front().job;
  const auto& table = oldest.table;
  auto& loop = table.client().loop();
  // The previous transaction may have used up the time because of an unrelated key.
  const auto grace = table.timeout() / kQueueGraceDivisor;
  const auto deadline = std::clamp(loop.now() + grace, oldest.deadline, oldest.deadline + grace);
  // The oldest job's deadline applies, so another joins only if it loses little time.
  std::vector<Unit*> units;
  do {
    queue->running.splice(queue->running.end(), waiting, waiting.begin());
    const auto& [job, keys, extended] = queue->running.back();
    // A first attempt after a long wait can undo a later write, as a retry can.
    if (const auto waited = loop.now() - (job.deadline - table.timeout()); waited >= io::Sender::kSilence)
      refuse_retries(job.units, waited);
    units.insert(units.end(), job.units.begin(), job.units.end());
    for (const auto& key : keys) holders_.try_emplace(key, queue);
  } while (!waiting.empty() && units.size() + waiting.front().job.units.size() <= kUnitsPerTransaction &&
           waiting.front().job.deadline - deadline < table.timeout() / kDeadlineLossDivisor);
  queue->traits = {.contended = is_contended(*queue, loop.now())};
  start({table, std::move(units), deadline, [this, queue] { finish(queue); }}, &queue->traits);
}

void Executor::finish(const std::shared_ptr<Queue>& queue) {
  auto& client = queue->running.front().job.table.client();
  learn(*queue, client.loop().now());
  // A refusal finishes only the first unit. Jobs that made no progress resubmit first, or a pipeline of refused writes
  // would starve them.
  queue->running.sort([](const Writer& a, const Writer& b) { return made_progress(a.job) < made_progress(b.job); });
  for (auto& writer : queue->running) std::exchange(writer.job.done, nullptr)();
  const bool costly = std::ranges::any_of(queue->running, [](const Writer& writer) {
    return std::ranges::adjacent_find(writer.keys, std::not_equal_to()) != writer.keys.end();
  });
  const bool contended = queue->traits.contended;
  if (costly && queue->delay.begin(queue->running.size(), queue->waiting.size(), contended))
    return client.after(contended ? kContendedCommitDelay : kCommitDelay,
                        lifetime_.guard([this, queue, round = queue->delay.round()] {
                          if (queue->delay.timed_out(round)) run_next(queue);
                        }));
  if (queue->waiting.empty()) return run_next(queue);
  client.loop().defer(lifetime_.guard([this, queue] { run_next(queue); }));
}

// For a single key, repeating a compare-and-swap costs less than a reservation.
bool Executor::is_contended(const Queue& queue, base::Instant now) const {
  if (contended_until_.empty()) return false;
  bool several = false, contended = false;
  for (const auto& writer : queue.running)
    for (const auto& key : writer.keys) {
      several = several || key != queue.running.front().keys.front();
      const auto found = contended_until_.find(key);
      contended = contended || (found != contended_until_.end() && now < found->second);
    }
  return several && contended;
}

void Executor::learn(Queue& queue, base::Instant now) {
  if (queue.traits.large)
    for (auto& writer : queue.waiting)
      if (!std::exchange(writer.extended, true)) writer.job.deadline = now + writer.job.table.timeout();
  if (!queue.traits.conflicted) return;
  if (contended_until_.size() > kContendedKeysMax) contended_until_.clear();
  for (const auto& writer : queue.running)
    for (size_t i = 0; i < std::min(writer.keys.size(), kContendedKeysPerJob); ++i)
      contended_until_[writer.keys[i]] = now + kContendedTime;
}

void Executor::start(UnitJob job, TxnTraits* traits) {
  struct Run {
    UnitJob work;
    std::vector<std::string> written{};
  };
  const auto run = std::make_shared<Run>(Run{std::move(job)});
  const auto started = fibers_.start(
      [this, traits, &state = *run](Fiber& fiber) {
        ClusterStore store(state.work.table, fiber, resources, state.work.deadline);
        state.written = run_transaction(store, std::move(state.work.units), traits);
      },
      [this, run] {
        // First, so that blocked clients are served before the writer's next command.
        if (on_written) std::ranges::for_each(run->written, std::ref(on_written));
        run->work.done();
      });
  if (started) return;
  for (auto* unit : run->work.units) abort_unit(*unit, resp_error(started.error(), false));
  run->work.done();
}

}  // namespace cantle::respgate
