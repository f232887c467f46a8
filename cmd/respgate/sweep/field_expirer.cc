#include "cmd/respgate/sweep/field_expirer.h"

#include <map>

#include "cmd/respgate/protocol/numbers.h"
#include "cmd/respgate/shared/records.h"
#include "cmd/respgate/txn/field_schedule.h"
#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/messages/error_phrases.h"
#include "lib/common/model/messages/limit_messages.h"

namespace cantle::respgate {

namespace {

using std::chrono::milliseconds;

constexpr milliseconds kExpirerTick{100}, kSchedulePoll{500}, kExpirerRetry{1000};
constexpr milliseconds kIdleSchedulePoll{4000};        // short enough for DamageWatch to keep the page cache
constexpr milliseconds kSchedulePollPerPartition{10};  // limits the requests to a table with many partitions
constexpr milliseconds kRefusedExpirerPause{5000};
constexpr size_t kExpiryStepsMax = 4;  // at a time
// The pause after a pass of pruning: at least this long, and this many times as long as the pass.
constexpr milliseconds kRegularPruningPause{60'000}, kEarlyPruningPause{2000};
constexpr int kRegularPruningFactor = 50, kEarlyPruningFactor = 4;

ExpiryStep step_after_failure(ExpiryStep step, const base::Error& error) {
  if (step == ExpiryStep::batch) return ExpiryStep::single;
  if (model::is_table_full(error)) return ExpiryStep::batch;  // the first hash may have nothing to free
  if (is_try_again(error) || is_standby(error) || error.code == base::Code::denied) return ExpiryStep::single;
  if (step == ExpiryStep::single) return ExpiryStep::postpone;
  const bool damaged = model::phrase::has(error.text, model::phrase::kDamagedValue);
  return step == ExpiryStep::postpone && damaged ? ExpiryStep::rebuild : ExpiryStep::single;
}

}  // namespace

FieldExpirer::FieldExpirer(Parts parts, std::string table, std::string own_token, base::Duration timeout)
    : parts_(std::move(parts)), table_name_(std::move(table)), own_token_(std::move(own_token)), timeout_(timeout) {}

void FieldExpirer::start_if_needed(const Table& table) {
  const auto map = table.client().map_in_hand(table_name_);
  if (std::exchange(noticed_map_, map) == map || !map || !model::has_redis_field_ttls(map->options)) return;
  own_session_.emplace(parts_.loop, parts_.discovery, own_token_, gateway::Session::Own());
  regular_pass_at_ = parts_.loop.now() + kRegularPruningPause;
  timer_.start(kExpirerTick, kExpirerTick);
}

void FieldExpirer::written(std::string_view key) {
  if (!is_schedule_key(key)) return;
  const auto index = parse_integer(key.substr(key.rfind(':') + 1));
  if (!index || *index < 0 || *index >= std::ssize(shards_)) return;
  shards_[static_cast<size_t>(*index)].outdated = schedule_written_ = true;
  if (!std::exchange(schedule_used_, true)) state_at_ = {};  // that read also gets the servers' clock
}

void FieldExpirer::share_own_client(bool accepted) {
  parts_.settings.own_client = parts_.executor.resources.own_client = accepted ? &own_session_->client() : nullptr;
}

std::optional<Table> FieldExpirer::table() {
  if (!own_session_ || parts_.loop.now() < paused_until_) return std::nullopt;
  if (!borrows_token_ || !writer_token_) return Table(*own_session_, table_name_, timeout_);
  const auto session = parts_.sessions.open(*writer_token_);
  return session ? std::optional(Table(**session, table_name_, timeout_)) : std::nullopt;
}

void FieldExpirer::tick() {
  const auto now = parts_.loop.now();
  const bool reads_state = !reading_state_ && now >= state_at_;
  const bool polls = now >= poll_at_ && std::ranges::any_of(shards_, &Shard::outdated);
  if (const auto served = reads_state || polls ? table() : std::nullopt) {
    if (reads_state) read_state(*served);
    if (polls) poll_outdated(*served);
  }
  if (!schedule_used_) return;
  if (pruning_ == 0 && ((hurried_ && now >= early_pass_at_) || (schedule_written_ && now >= regular_pass_at_)))
    start_pruning();
  start_steps();
}

void FieldExpirer::read_state(const Table& table) {
  reading_state_ = true;
  const auto body = [this](View& view) {
    auto& run = view.workspace;
    std::string state;
    read_summaries(run, std::array{std::string(kScheduleStateKey)},
                   [&](const std::string&, std::string_view record) { state = record; });
    schedule_used_ = !state.empty() || schedule_written_;
    if (schedule_used_) clock_offset_ms_ = run.clock_offset_ms();
    return Reply::integer(!state.empty() && state != kScheduleComplete && reschedule_hashes(view));
  };
  const auto done =
      lifetime_.guard([this, table, own = &table.client() == &own_session_->client()](const Outcome& more) {
        reading_state_ = false;
        share_own_client(own && more);
        const auto pause = !more ? kExpirerRetry : more->number != 0 ? milliseconds(0) : kIdleSchedulePoll;
        state_at_ = parts_.loop.now() + pause;
        if (!more) failed(more.error());
        if (more ? schedule_used_ && more->number == 0 : is_try_again(more.error())) poll_all(table);
      });
  table.verify(lifetime_.guard([this, table, body, done](const base::Status& verified) {
    if (!verified) return done(Outcome(base::fail(verified.error())));
    transact_shared(parts_.executor, table, body, done);
  }));
}

// One request per partition, so that an unavailable one does not hide the shards of the others.
void FieldExpirer::poll_outdated(const Table& table) {
  const auto map = table.client().map_in_hand(table_name_);
  if (!map) return;
  std::map<model::PartitionId, std::vector<size_t>> by_partition;
  for (size_t index = 0; index < shards_.size(); ++index)
    if (shards_[index].outdated && !shards_[index].polling)
      by_partition[model::find_by_key(*map, schedule_key(index))->id].push_back(index);
  poll_at_ = parts_.loop.now() + std::max(kSchedulePoll, kSchedulePollPerPartition * std::ssize(by_partition));
  for (const auto& group : by_partition) poll_shards(table, group.second, false);
}

// One request. If it fails, poll_outdated() takes over.
void FieldExpirer::poll_all(const Table& table) {
  std::vector<size_t> shards;
  for (size_t index = 0; index < shards_.size(); ++index)
    if (!shards_[index].outdated && !shards_[index].polling) shards.push_back(index);
  if (!shards.empty()) poll_shards(table, shards, true);
}

void FieldExpirer::poll_shards(const Table& table, const std::vector<size_t>& shards, bool all) {
  std::vector<model::TxnOp> gets;
  gets.reserve(shards.size());
  for (const auto index : shards) {
    shards_[index].outdated = false;
    shards_[index].polling = true;
    gets.push_back(get_op(table_name_, {schedule_key(index), false}));
  }
  const auto polled = [this, table, shards, all](const base::Result<model::TxnReply>& reply) {
    for (size_t i = 0; i < shards.size(); ++i) {
      auto& shard = shards_[shards[i]];
      shard.polling = false;
      shard.outdated = shard.outdated || (!reply && all);
      if (reply || !all) shard.due_ms = reply ? schedule_start(reply->values[i].value) : 0;
    }
    if (!reply && !all) failed(reply.error());
  };
  const auto timeout = all ? std::min<base::Duration>(timeout_, kExpirerRetry) : timeout_;
  table.transact(std::move(gets), {.timeout = timeout}, lifetime_.guard(polled));
}

void FieldExpirer::start_pruning() {
  hurried_ = schedule_written_ = false;
  pass_began_ = parts_.loop.now();
  for (auto& shard : shards_)
    if (shard.due_ms != 0 || shard.outdated || shard.polling) {
      shard.pruned_to.emplace();
      ++pruning_;
    }
}

void FieldExpirer::prune(const Table& table, size_t index) {
  shards_[index].running = true;
  ++running_;
  const auto next = std::make_shared<std::optional<Schedule::Visit>>();
  const auto body = [index, next, last = *shards_[index].pruned_to](View& view) {
    *next = prune_schedule(view, index, last);
    return Reply::ok();
  };
  transact_shared(parts_.executor, table, body, lifetime_.guard([this, index, next](const Outcome& outcome) {
    shards_[index].running = false;
    --running_;
    shards_[index].pruned_to = outcome ? *next : std::nullopt;
    if (!shards_[index].pruned_to && --pruning_ == 0) end_pruning();
    if (!outcome) failed(outcome.error());
    parts_.loop.defer(lifetime_.guard([this] { start_steps(); }));
  }));
}

void FieldExpirer::end_pruning() {
  const auto now = parts_.loop.now();
  regular_pass_at_ = now + std::max<base::Duration>(kRegularPruningPause, kRegularPruningFactor * (now - pass_began_));
  early_pass_at_ = now + std::max<base::Duration>(kEarlyPruningPause, kEarlyPruningFactor * (now - pass_began_));
}

void FieldExpirer::start_steps() {
  const auto now_ms = static_cast<int64_t>(parts_.loop.wall_ms()) + clock_offset_ms_;
  for (size_t left = shards_.size(); left > 0 && running_ < kExpiryStepsMax; --left) {
    const size_t index = next_shard_++ % shards_.size();
    const auto& shard = shards_[index];
    const bool due = shard.due_ms != 0 && shard.due_ms <= now_ms && parts_.loop.now() >= shard.rest_until;
    if (shard.running || (!due && !shard.pruned_to)) continue;
    const auto served = table();
    if (!served) return;
    due ? run_step(*served, index) : prune(*served, index);
  }
}

void FieldExpirer::run_step(const Table& table, size_t index) {
  shards_[index].running = true;
  ++running_;
  const auto body = [this, index, step = shards_[index].step](View& view) {
    const auto classes = parts_.executor.event_classes;  // the setting may change while this waits
    view.event_classes = classes;
    const auto next_ms = expire_due_fields(view, index, step);
    view.event_classes = {};
    return Reply::array({Reply::integer(next_ms), Reply::integer(view.workspace.field_time(schedule_key(index)))});
  };
  const auto done = lifetime_.guard([this, index](const Outcome& outcome) { end_step(index, outcome); });
  parts_.settings.refresh(table, lifetime_.guard([this, table, body, done] {
    const auto& known = parts_.settings.known();
    known ? transact_shared(parts_.executor, table, body, done) : done(Outcome(base::fail(known.error())));
  }));
}

void FieldExpirer::end_step(size_t index, const Outcome& outcome) {
  auto& shard = shards_[index];
  shard.running = false;
  --running_;
  if (!outcome) {
    shard.step = step_after_failure(shard.step, outcome.error());
    shard.rest_until = parts_.loop.now() + kExpirerRetry;
    return failed(outcome.error());
  }
  shard.step = ExpiryStep::batch;
  shard.due_ms = outcome->items[0].number;
  // Without a backlog, a rest lets the next step take many fields at once.
  if (shard.due_ms > outcome->items[1].number) shard.rest_until = parts_.loop.now() + kExpirerTick;
  parts_.loop.defer(lifetime_.guard([this] { start_steps(); }));
}

void FieldExpirer::failed(const base::Error& error) {
  const auto now = parts_.loop.now();
  const bool denied = error.code == base::Code::denied;
  if (now < paused_until_) return;
  if (denied && !borrows_token_ && writer_token_) {
    borrows_token_ = true;
    paused_until_ = now + kExpirerRetry;  // the other requests with the same credentials fail meanwhile
    return;
  }
  if (denied) borrows_token_ = false;
  if (denied || is_standby(error)) paused_until_ = now + kRefusedExpirerPause;
  if (schedule_used_ && !is_standby(error) && failure_log_.open(now))
    base::log(base::Level::warn, "field-expiry-failed", {{"table", table_name_}, {"error", error.text}});
}

}  // namespace cantle::respgate
