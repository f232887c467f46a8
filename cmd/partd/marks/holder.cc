#include "cmd/partd/marks/holder.h"

#include <algorithm>
#include <utility>

#include "cmd/partd/engine/index/pins.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/marks/logic/reader_queue.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/messages/mark_lapse.h"

namespace cantle::partd::marks {

using base::Code;
using model::MarkStep;

constexpr base::Duration kCheckEvery = std::chrono::milliseconds(1), kCheckLongEvery = std::chrono::milliseconds(20);
constexpr base::Duration kLongAttempt = std::chrono::milliseconds(model::kMarkLapseMaxMs);
constexpr uint32_t kMarkRetryMs = 10;
constexpr size_t kFenceRecordBytes = 64;  // without its key

namespace {

// The delay tells the coordinator that a leader has refused, as opposed to a connection.
base::Status refuse_mark(std::string text) {
  base::Error error(Code::overloaded, std::move(text));
  error.retry_after_ms = kMarkRetryMs;
  return base::fail(std::move(error));
}

}  // namespace

void Holder::step(const model::MarkStepRequest& request, Done done, const std::string& principal) {
  const auto it = attempts_.find(request.id);
  if (it == attempts_.end()) {
    if (request.step == MarkStep::quiet) return open(request, std::move(done), principal);
    // The mark may have failed at another server after this one had kept its snapshots.
    if (request.step == MarkStep::cancel) scans_.cancel_mark(request.id);
    return done(base::fail(Code::unavailable, "the servers took too long to agree on an instant"));
  }
  if (request.step == MarkStep::cancel) {
    close(request.id, base::fail(Code::unavailable, "the mark was cancelled"));
    return done(model::Mark{});
  }
  auto& attempt = it->second;
  if (const auto begun = attempt.hold.begin(request.step, loop_.now()); !begun) return done(base::fail(begun.error()));
  attempt.waiting = std::move(done);
  attempt.expired_by = request.expired_by;
  if (request.step == MarkStep::hold) pause(attempt, attempt.hold.lapses_at(), true);
  check(request.id);
}

void Holder::open(const model::MarkStepRequest& request, Done done, const std::string& principal) {
  std::vector<model::MarkRange> ranges;
  std::vector<model::PartitionId> partitions;
  for (const auto& table : request.mark.tables) {
    const auto map = tables_.installed(table.name);
    if (!map || map->table != table.uuid || timeline_of(*map) < table.timeline) continue;
    for (const auto& partition : map->partitions) {
      const auto keys = partition.interval.intersect(table.keys);
      if (keys.empty() || !leader_state(partition.id, keys)) continue;
      ranges.push_back({.table = table.uuid, .keys = keys, .timeline = timeline_of(*map)});
      partitions.push_back(partition.id);
    }
  }
  if (ranges.empty()) return done(model::Mark{});
  // Waiting for a stuck lock would only pause other transactions. A fence is raised all the same.
  const auto unlocked = check_stuck_locks(partitions, ranges);
  if (!unlocked && request.mark.fence == 0) return done(base::fail(unlocked.error()));
  if (const auto free = check_large_locks(partitions, ranges); !free && request.mark.fence == 0)
    return done(base::fail(free.error()));
  if (const auto admitted = admit(request.mark, principal); !admitted)
    return done(base::fail(unlocked ? model::with_needed_lapse(admitted.error(), needed_lapse_ms(partitions))
                                    : unlocked.error()));
  const auto now = loop_.refresh_now();
  const auto added = attempts_.emplace(
      request.id,
      Attempt{{std::move(ranges), request.mark, now}, request.mark, partitions, now, std::move(done), principal});
  const auto& attempt = added.first->second;
  pause(attempt, attempt.hold.lapses_at(), false);
  for (size_t i = 0; i < partitions.size(); i++)
    raise_fence(partitions[i], attempt.hold.ranges()[i].keys.begin, attempt);
  timer_.start(kCheckEvery);
  check(request.id);
}

base::Status Holder::check_stuck_locks(const std::vector<model::PartitionId>& partitions,
                                       const std::vector<model::MarkRange>& ranges) const {
  for (size_t i = 0; i < partitions.size(); i++)
    for (const auto& lock : quorum_.reads.write_locks(partitions[i], {ranges[i].keys}))
      if (quorum_.waits.is_stuck(lock)) return base::fail(quorum_.waits.error_for(partitions[i], lock));
  return base::ok();
}

base::Status Holder::check_large_locks(const std::vector<model::PartitionId>& partitions,
                                       const std::vector<model::MarkRange>& ranges) {
  bool blocked = false;
  for (size_t i = 0; i < partitions.size() && !blocked; i++)
    blocked = transactions_.has_large_locks(partitions[i], ranges[i].keys);
  const auto now_ms = quorum_.hooks.expiry_time();
  for (size_t i = 0; i < ranges.size(); i++)
    if (i == 0 || ranges[i].table != ranges[i - 1].table)
      transactions_.waiting_marks().tried(ranges[i].table, blocked, loop_.now(), now_ms);
  return blocked ? refuse_mark("a large transaction is in progress") : base::ok();
}

base::Status Holder::admit(const model::MarkRequest& request, const std::string& principal) {
  if (request.snapshots)
    TRY(scans_.make_room(
        principal, [this] { return engine_.status(); }, loop_.now()));
  const auto waited = turns_.asked(principal, std::chrono::milliseconds(request.waited_ms), loop_.now());
  for (const auto& [id, attempt] : attempts_)
    for (const auto& busy : attempt.request.tables)
      for (const auto& table : request.tables)
        if (table.uuid == busy.uuid)
          return refuse_mark("another mark of table " + table.name + " is being taken; retry");
  if (!budget_.admit(loop_.now(), waited))
    return refuse_mark("marks have paused this server for a quarter of the time; take fewer");
  return base::ok();
}

std::optional<proto::marks::LeaderState> Holder::leader_state(const model::PartitionId& partition,
                                                              const model::Interval& keys) const {
  const auto* r = quorum_.replicas.find(partition);
  if (r == nullptr || r->machine->parked() || !r->machine->may_read(loop_.refresh_now())) return std::nullopt;
  const auto& log = r->machine->log();
  return proto::marks::LeaderState{
      log.end(), model::effective_fence(engine_.replicas().fence(partition), r->machine->starts_closed()),
      log.commit() == log.end().lsn && engine_.replicas().visible(partition) == log.end().lsn,
      transactions_.has_write_locks(partition, keys)};
}

uint32_t Holder::needed_lapse_ms(const std::vector<model::PartitionId>& partitions) const {
  base::Duration allowance{};
  for (const auto& partition : partitions)
    if (const auto* r = quorum_.replicas.find(partition))
      allowance = std::max(allowance, r->machine->commit_allowance(loop_.now()));
  return proto::marks::lapse_for_allowance(allowance);
}

// A failure shows as a lapse of the quiet step.
void Holder::raise_fence(const model::PartitionId& partition, const std::string& key, const Attempt& attempt) {
  auto* r = quorum_.replicas.find(partition);
  if (r == nullptr || engine_.replicas().fence(partition) >= attempt.request.fence) return;
  const auto record = model::fence_record(key.empty() ? std::string(1, '\0') : key, attempt.request.fence);
  quorum::LogStep log_step{key.size() + kFenceRecordBytes, attempt.hold.lapses_at()};
  log_step.evaluate = [record, views = std::vector<model::RecordView>()](proto::quorum::Judge& judge,
                                                                         const proto::quorum::WriteSlot& slot) mutable {
    const bool stays_open = model::is_mirror_fence(model::fence_of(record.value)) && !model::is_closed(judge.fence());
    if (!stays_open && !judge.begin({}, slot.epoch, slot.first))
      if (auto appended = judge.append({record}, slot.epoch, slot.first)) views = std::move(*appended);
    return quorum::LogStep::Outcome{views, {}};
  };
  log_step.done = [](const base::Status&) {};
  quorum_.writes.submit(*r, std::move(log_step));
}

void Holder::pause(const Attempt& attempt, base::Instant quiet_until, bool hold) {
  for (const auto& partition : attempt.partitions) {
    transactions_.refuse_prepares(partition, quiet_until);
    if (auto* r = quorum_.replicas.find(partition)) quorum_.writes.hold(*r, hold);
  }
}

void Holder::check(uint64_t id) {
  const auto it = attempts_.find(id);
  if (it == attempts_.end()) return;
  auto& attempt = it->second;
  std::vector<std::optional<proto::marks::LeaderState>> leaders;
  if (attempt.waiting)
    for (size_t i = 0; i < attempt.partitions.size(); i++)
      leaders.push_back(leader_state(attempt.partitions[i], attempt.hold.ranges()[i].keys));
  const auto ready = attempt.hold.check(leaders, loop_.now());
  if (!ready || loop_.now() - attempt.began > kLongAttempt)
    if (const auto unlocked = check_stuck_locks(attempt.partitions, attempt.hold.ranges()); !unlocked)
      return close(id, base::fail(unlocked.error()));
  if (!ready) return close(id, base::fail(ready.error()));
  if (!*ready) return;
  const bool held = attempt.hold.step() == MarkStep::hold;
  model::Mark mark{held ? quorum_.hooks.expiry_time() : loop_.wall_ms(), attempt.hold.ranges()};
  if (attempt.hold.step() != MarkStep::release) return std::exchange(attempt.waiting, nullptr)(std::move(mark));
  for (const auto& table : attempt.request.tables) transactions_.waiting_marks().taken(table.uuid);
  turns_.taken(attempt.principal);
  if (attempt.request.snapshots)
    if (const auto kept = keep_snapshots(id, attempt, mark); !kept) return close(id, base::fail(kept.error()));
  close(id, std::move(mark));
}

void Holder::check_all() {
  std::vector<uint64_t> ids;
  ids.reserve(attempts_.size());
  for (const auto& [id, attempt] : attempts_) ids.push_back(id);
  for (const auto id : ids) check(id);
  const auto is_long = [this](const auto& entry) { return loop_.now() - entry.second.began > kLongAttempt; };
  if (!attempts_.empty()) timer_.start(std::ranges::all_of(attempts_, is_long) ? kCheckLongEvery : kCheckEvery);
}

base::Status Holder::keep_snapshots(uint64_t id, const Attempt& attempt, model::Mark& mark) {
  const auto map = tables_.by_uuid(mark.ranges.front().table);
  if (!map) return base::fail(Code::no_such_table, "the table was dropped");
  TRY(scans_.make_room(
      attempt.principal, [this] { return engine_.status(); }, loop_.now()));
  const auto status = engine_.status();
  TRY_ASSIGN(const auto pins, engine_.pins().pin_together(attempt.partitions));
  // A time that is too far ahead does not raise the floor, and is then not used for the snapshots either.
  quorum_.hooks.raise_expiry_floor(attempt.expired_by.value_or(0));
  const auto as_of = std::min(attempt.expired_by.value_or(UINT64_MAX), quorum_.hooks.expiry_time());
  mark.time_ms = as_of;  // a dump that continues from these snapshots drops earlier records by it
  const auto sharers = std::min<size_t>(attempt.request.sharers.value_or(0), proto::marks::ReaderQueue::kNumbersMax);
  for (size_t i = 0; i < pins.size(); i++) {
    const KeptScans::Kept kept{pins[i], map->name, map->table, map->txnseq, as_of, attempt.principal, id};
    mark.ranges[i].snapshot = scans_.keep(kept, status, loop_.now());
    if (sharers == 0) continue;
    for (auto& number : mark.ranges[i].shared.emplace(sharers)) number = scans_.keep(kept, status, loop_.now());
  }
  return base::ok();
}

void Holder::close(uint64_t id, base::Result<model::Mark> reply) {
  const auto node = attempts_.extract(id);
  const auto& attempt = node.mapped();
  pause(attempt, {}, false);
  budget_.spend(attempt.began, loop_.now());
  const auto needed_ms = needed_lapse_ms(attempt.partitions);
  // The slow server may be another one, which this one has waited for.
  if (std::max(needed_ms, attempt.request.lapse_ms) > model::kMarkLapseMaxMs) budget_.shorten_rest(loop_.now());
  if (!reply) reply = base::fail(model::with_needed_lapse(reply.error(), needed_ms));
  if (attempt.waiting) attempt.waiting(std::move(reply));
}

}  // namespace cantle::partd::marks
