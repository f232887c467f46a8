#include "cmd/respgate/sweep/field_expiry.h"

#include <map>

#include "cmd/respgate/protocol/numbers.h"
#include "cmd/respgate/txn/field_schedule.h"
#include "cmd/respgate/txn/key_scan.h"

namespace cantle::respgate {

namespace {

constexpr uint64_t kVisitsPerStep = 64, kExpiredFieldsPerStep = 256, kExpiredFieldsAfterFailure = 16;
constexpr uint64_t kPrunedEntriesPerStep = 500;
constexpr uint32_t kRescheduledRecordsPerStep = 256;
constexpr int64_t kPostponedVisitMs = 60'000;
constexpr int64_t kLeftToWritersMs = 1000;

std::optional<FieldTtlHeader> stored_ttls(Workspace& run, const std::string& key) {
  return field_ttls_of(key, run.read(key, false).value);
}

// Writes remove expired fields too. While they keep up, a removal in the background would only make them run again.
bool writers_keep_up(const FieldTtlHeader& hash, const Schedule::Visit& visit, int64_t now_ms) {
  return hash.first_ms > visit.at_ms && now_ms - hash.first_ms < kLeftToWritersMs;
}

// Returns how many hashes it has left to their writers.
size_t visit_hashes(View& view, Schedule& schedule, std::vector<Schedule::Visit> visits, int64_t now_ms,
                    uint64_t fields_left) {
  auto& run = view.workspace;
  std::vector<KeyRead> reads;
  for (const auto& visit : visits) reads.push_back({visit.key, false});
  run.prefetch(std::exchange(reads, {}));
  size_t left = 0;
  std::erase_if(visits, [&](const Schedule::Visit& visit) {
    const auto header = stored_ttls(run, visit.key);
    if (!header || header->ticket != visit.ticket) return true;
    if (header->first_ms <= now_ms && !writers_keep_up(*header, visit, now_ms)) return false;
    left += header->first_ms <= now_ms ? 1 : 0;
    schedule.add(next_visit(visit.key, *header, now_ms, visit.wait_ms));
    return true;
  });
  for (const auto& visit : visits) reads.push_back({visit.key});
  run.prefetch(std::move(reads));
  for (const auto& visit : visits) {
    const auto& value = run.load(visit.key).entry.value;
    if (!std::holds_alternative<Hash>(value)) continue;  // a damaged head reads as a string
    view.db = database_of(visit.key).value_or(0);
    const std::string name(run.split(visit.key, run.read(visit.key, true).value).name);
    if (fields_left > 0) fields_left -= view.expire_fields(name, fields_left);
    if (const auto* hash = std::get_if<Hash>(&value); hash != nullptr && hash->has_ttls()) {
      // A hash with a backlog goes behind the others that are due.
      const FieldTtlHeader header{.first_ms = std::max(hash->first_expiry(), now_ms), .ticket = visit.ticket};
      schedule.add(next_visit(visit.key, header, now_ms, visit.wait_ms));
    }
  }
  return left;
}

}  // namespace

int64_t expire_due_fields(View& view, size_t shard, ExpiryStep step) {
  auto& run = view.workspace;
  const auto key = schedule_key(shard);
  if (step == ExpiryStep::rebuild) {
    edit_schedule(run, shard) = Schedule();
    run.records[std::string(kScheduleStateKey)] = kScheduleUnchecked;
    return 0;
  }
  const auto now_ms = run.field_time(key);
  // Another gateway may have done the work.
  if (const auto start_ms = schedule_start(run.read(key, true).value); start_ms == 0 || start_ms > now_ms)
    return start_ms;
  auto& schedule = edit_schedule(run, shard);
  auto due = schedule.take_due(now_ms, step == ExpiryStep::batch ? kVisitsPerStep : 1);
  if (step != ExpiryStep::postpone) {
    const auto fields = step == ExpiryStep::batch ? kExpiredFieldsPerStep : kExpiredFieldsAfterFailure;
    const size_t visits = due.size();
    if (visit_hashes(view, schedule, std::move(due), now_ms, fields) == visits) return now_ms + 1;
  } else if (!due.empty()) {
    due[0].at_ms = now_ms + kPostponedVisitMs;
    schedule.add(due[0]);
  }
  return schedule.first_ms();
}

// The commit need not check the hashes. An entry is committed together with its ticket, and a key never gets an earlier
// ticket back, so an entry that is stale stays so.
std::optional<Schedule::Visit> prune_schedule(View& view, size_t shard, const Schedule::Visit& last) {
  auto& run = view.workspace;
  const auto* schedule = std::get_if<Schedule>(&run.load(schedule_key(shard)).entry.value);
  if (schedule == nullptr) return std::nullopt;
  const auto visits = schedule->list_after(last, kPrunedEntriesPerStep);
  std::vector<std::string> keys;
  keys.reserve(visits.size());
  for (const auto& visit : visits) keys.push_back(visit.key);
  std::map<std::string, uint64_t> tickets;
  read_summaries(run, keys, [&](const std::string& key, std::string_view record) {
    if (const auto header = field_ttls_of(key, record)) tickets[key] = header->ticket;
  });
  for (const auto& visit : visits)
    if (tickets[visit.key] != visit.ticket) edit_schedule(run, shard).erase(visit);
  return visits.size() == kPrunedEntriesPerStep ? std::optional(visits.back()) : std::nullopt;
}

// A hash always goes to the same shard, so that repeated searches do not multiply its entries.
bool reschedule_hashes(View& view) {
  auto& run = view.workspace;
  const std::string state_key(kScheduleStateKey);
  const auto position = parse_integer(run.read(state_key, true).value);
  if (!position) return false;
  const auto from = static_cast<uint32_t>(*position);
  KeyScan scan(run, {.from_hash = from, .page_records = kRescheduledRecordsPerStep, .with_ended = true});
  std::vector<std::string> keys;
  do {
    for (auto& key : scan.next_page()) keys.push_back(std::move(key.stored));
  } while (!scan.at_end() && scan.next_hash() == from);
  read_summaries(run, keys, [&](const std::string& key, std::string_view record) {
    const auto header = field_ttls_of(key, record);
    if (!header || header->ticket == 0) return;
    const size_t shard = static_cast<uint8_t>(run.store.mapping().boundary(key)[0]) % kScheduleShards;
    edit_schedule(run, shard).add(next_visit(key, *header, run.field_time(key)));
  });
  // If a shard proved damaged, the search starts again.
  const auto next =
      run.records.try_emplace(state_key, scan.at_end() ? kScheduleComplete : std::to_string(scan.next_hash()));
  ++run.write_uses;
  return next.first->second != kScheduleComplete;
}

}  // namespace cantle::respgate
