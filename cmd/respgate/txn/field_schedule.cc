#include "cmd/respgate/txn/field_schedule.h"

#include <algorithm>
#include <array>

#include "cmd/respgate/tree/page_cache.h"

namespace cantle::respgate {

namespace {

constexpr int64_t kFirstScheduleWaitMs = 3'600'000, kScheduleWaitGrowth = 8;
constexpr size_t kSummaryReadKeys = 1000, kDigestSummaryReadKeys = 32;  // per request

size_t shard_near(Store& store, const std::string& key) {
  const auto partition = store.partition_of(key);
  size_t shard = store.random().below(kScheduleShards);
  const size_t step = store.random().below(kScheduleShards) | 1;  // odd, so it reaches every shard
  for (size_t left = kScheduleShards; left > 0 && store.partition_of(schedule_key(shard)) != partition; --left)
    shard = (shard + step) % kScheduleShards;
  return shard;
}

}  // namespace

void read_summaries(Workspace& run, std::span<const std::string> keys,
                    absl::FunctionRef<void(const std::string&, std::string_view)> each) {
  while (!keys.empty()) {
    std::vector<model::TxnOp> gets;
    for (size_t digests = 0;
         gets.size() < std::min(keys.size(), kSummaryReadKeys) && digests < kDigestSummaryReadKeys;) {
      digests += is_digest_key(keys[gets.size()]) ? 1 : 0;
      gets.push_back(get_op(run.store.table(), {keys[gets.size()], false}));
    }
    const auto states = run.require(run.store.transact(std::move(gets), {})).values;
    for (size_t i = 0; i < states.size(); ++i)
      if (states[i].found) each(keys[i], states[i].value);
    keys = keys.subspan(states.size());
  }
}

void schedule_field_expiry(Workspace& run) {
  std::vector<Schedule::Visit> visits;
  for (auto& [key, slot] : run.slots) {
    auto* hash = slot.written ? std::get_if<Hash>(&slot.entry.value) : nullptr;
    if (hash == nullptr || !hash->has_ttls()) continue;
    if (hash->empty()) {
      slot.entry.value = {};  // its pages are freed like those of a deleted key
      continue;
    }
    const auto known = run.ttl_hashes.find(key);
    const auto before = known != run.ttl_hashes.end() ? known->second : Workspace::TtlHash{.edited = true};
    auto header = hash->header();
    header.first_ms = hash->first_expiry();
    if (before.edited) header.revision = run.store.random().u64();
    if (before.staged) {
      header.ticket = 0;
    } else if (header.ticket == 0 || header.ticket != before.stored.ticket ||
               header.first_ms < before.stored.first_ms) {
      header.ticket = run.store.random().u64() | 1;
      visits.push_back(next_visit(key, header, run.field_time(key)));
    }
    hash->set_identity(header.ticket, header.revision);
  }
  if (visits.empty()) return;
  auto& schedule = edit_schedule(run, shard_near(run.store, visits[0].key));
  for (const auto& visit : visits) schedule.add(visit);
}

Schedule& edit_schedule(Workspace& run, size_t shard) {
  const auto key = schedule_key(shard);
  auto& slot = run.load(key);
  slot.written = true;
  ++run.write_uses;
  auto& value = slot.entry.value;
  if (auto* schedule = std::get_if<Schedule>(&value))
    if (!run.page_cache().damaged.contains({key, schedule->tree_id()})) return *schedule;
  const std::string state_key(kScheduleStateKey);
  if (is_present(value))
    run.records[state_key] = kScheduleUnchecked;  // the damaged shard's entries are lost
  else if (!run.read(state_key, true).found)
    run.records.try_emplace(state_key, kScheduleComplete);
  return value.emplace<Schedule>();
}

Schedule::Visit next_visit(std::string key, const FieldTtlHeader& hash, int64_t now_ms, int64_t waited_ms) {
  const auto wait_ms = std::max(kFirstScheduleWaitMs, kScheduleWaitGrowth * std::min(waited_ms, now_ms));
  const bool capped = hash.first_ms > now_ms + wait_ms;
  return {capped ? now_ms + wait_ms : hash.first_ms, hash.ticket, capped ? wait_ms : waited_ms, std::move(key)};
}

bool may_have_ended_hashes(Workspace& run, size_t keys) {
  if (!run.schedule_state) {
    std::string state;
    read_summaries(run, std::array{std::string(kScheduleStateKey)},
                   [&](const std::string&, std::string_view record) { state = record; });
    run.schedule_state = std::move(state);
  }
  if (*run.schedule_state != kScheduleComplete) return !run.schedule_state->empty();
  if (run.schedule_due || keys <= kScheduleShards) return run.schedule_due.value_or(true);
  std::vector<std::string> shards;
  for (size_t shard = 0; shard < kScheduleShards; ++shard) shards.push_back(schedule_key(shard));
  bool due = false;
  read_summaries(run, shards, [&](const std::string& key, std::string_view record) {
    const auto start_ms = schedule_start(record);
    due = due || (start_ms != 0 && start_ms <= run.field_time(key));
  });
  return run.schedule_due.emplace(due);
}

}  // namespace cantle::respgate
