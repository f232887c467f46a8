#include "lib/api/consume/consume_plan.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "lib/client/watch/logic/cursor.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/reserved_keys.h"

namespace cantle::api {
namespace {

// A checkpoint is this marker, the table's name, a space and a watch cursor. Users store it, so it must not change.
constexpr std::string_view kCheckpointMarker = "cantle-checkpoint ";
// Follows the table's name in a checkpoint that was moved. A 1.0 consumer takes it for another table's, and stops.
constexpr std::string_view kMovedSuffix = ",moved";
constexpr std::string_view kOtherConsumer = "is the checkpoint of another table or prefix";

struct ParsedCheckpoint {
  std::string_view table, cursor_text;
  proto::watch::Cursor cursor;
  bool moved = false;
};

std::optional<ParsedCheckpoint> parse_checkpoint(std::string_view value) {
  if (!value.starts_with(kCheckpointMarker)) return std::nullopt;
  value.remove_prefix(kCheckpointMarker.size());
  const auto space = value.find(' ');
  if (space == std::string_view::npos) return std::nullopt;
  auto cursor = proto::watch::parse_cursor(value.substr(space + 1));
  if (!cursor) return std::nullopt;
  auto table = value.substr(0, space);
  const bool moved = table.ends_with(kMovedSuffix);
  if (moved) table.remove_suffix(kMovedSuffix.size());
  return ParsedCheckpoint{table, value.substr(space + 1), std::move(*cursor), moved};
}

bool is_push_cursor(const std::string& text) {
  const auto cursor = proto::watch::parse_cursor(text);
  return cursor && !cursor->positions.empty() && cursor->positions.front().source.has_value();
}

}  // namespace

Key checkpoint_key(const Key& key) {
  return {model::reserved_name("checkpoint", key.point, key.name), Point(key.point.size())};
}

void BatchSize::on_failed(size_t events) {
  size_ = std::max<size_t>(1, events / 4);
  applied_ = 0;
  if (std::exchange(grown_, false)) wait_ = std::min(2 * wait_, kWaitMax);
}

void BatchSize::on_applied(size_t events) {
  if (events < size_ || ++applied_ < wait_) return;
  if (size_ == limit_) wait_ = kWaitMin;
  grown_ = size_ < limit_;
  size_ = std::min(2 * size_, limit_);
  applied_ = 0;
}

ConsumePlan::ConsumePlan(std::string table, std::string prefix, Checkpoint checkpoint, size_t batch_size_max)
    : table_(std::move(table)),
      prefix_(std::move(prefix)),
      checkpoint_(std::move(checkpoint)),
      batch_size_(batch_size_max) {}

ConsumePlan::Step ConsumePlan::on_next() const {
  if (watching_ && !offer_) return Poll{batch_size_.events()};
  return ReadCheckpoint{backoff_.failures() == 0 ? base::Duration() : backoff_.peek()};
}

ConsumePlan::Step ConsumePlan::on_checkpoint(std::optional<std::string> stored, const std::optional<std::string>& old) {
  if (offer_ && offer_->moved_from) {
    offer_.reset();
    backoff_.next();
  }
  if (const auto parsed = !stored && old ? parse_checkpoint(*old) : std::nullopt) {
    if (parsed->table != table_ || parsed->cursor.prefix != prefix_) return refuse_checkpoint(kOtherConsumer);
    moved_ = true;
    if (!parsed->moved) return offer_move(*old, parsed->cursor_text);
  }
  const size_t events = offer_ && offer_->batch ? offer_->batch->events.size() : 0;
  if (offer_ && stored == saved_) {
    backoff_.next();
    if (!offer_->claimed || events <= 1) return offer_->batch;
    batch_size_.on_failed(events);
    offer_.reset();
  }
  const bool applied = watching_ && offer_ && stored == offer_->next;
  offer_.reset();
  if (!applied) return restart_from(std::move(stored));
  saved_ = std::move(stored);
  batch_size_.on_applied(events);
  backoff_.reset();
  if (watch_synced_ && !std::exchange(reported_synced_, true)) return Result<Batch>(Batch{.synced = true});
  return Poll{batch_size_.events()};
}

ConsumePlan::Step ConsumePlan::restart_from(std::optional<std::string> stored) {
  watching_ = watch_synced_ = false;
  saved_ = std::move(stored);
  std::string from;
  if (saved_) {
    const auto parsed = parse_checkpoint(*saved_);
    if (!parsed) return refuse_checkpoint("is not a checkpoint");
    if (parsed->table != table_ || parsed->cursor.prefix != prefix_) return refuse_checkpoint(kOtherConsumer);
    moved_ = parsed->moved;
    from = parsed->cursor_text;
  }
  watching_ = true;
  return Poll{batch_size_.events(), std::move(from)};
}

ConsumePlan::Step ConsumePlan::offer_move(const std::string& old, std::string_view cursor) {
  watching_ = false;
  saved_.reset();
  offer_ = Offer{Batch{.needs_commit = true}, checkpoint_value(cursor), old};
  return offer_->batch;
}

ConsumePlan::Step ConsumePlan::refuse_checkpoint(std::string_view problem) {
  return on_read_error({ErrorCode::invalid, "table " + checkpoint_.table + ", key " +
                                                base::excerpt(checkpoint_.key.name) + " " + std::string(problem) +
                                                "; give each consumer a key of its own"});
}

std::string ConsumePlan::checkpoint_value(std::string_view cursor) const {
  return std::string(kCheckpointMarker).append(table_).append(moved_ ? kMovedSuffix : "").append(" ").append(cursor);
}

ConsumePlan::Step ConsumePlan::on_read_error(const Error& error) {
  backoff_.next();
  return Result<Batch>(error);
}

ConsumePlan::Step ConsumePlan::on_changes(Changes changes, base::Instant now) {
  if (changes.cursor.empty()) return Result<Batch>(Batch{});  // the watch has not started
  if (!saved_ && is_push_cursor(changes.cursor))
    return on_watch_error({ErrorCode::invalid, "table " + table_ +
                                                   " is a push table, whose changes can repeat; consume needs a "
                                                   "quorum table, so use a watch"});
  std::erase_if(changes.events, [this](const Event& event) { return is_old_checkpoint(event); });
  backoff_.reset();
  watch_synced_ = changes.synced;
  if (!idle_save_at_) idle_save_at_ = now + kIdleSaveInterval;
  // A consumer that only catches up and exits would otherwise never save an idle cursor.
  if (watch_synced_ && !std::exchange(ever_synced_, true)) idle_save_at_ = now;
  auto next = checkpoint_value(changes.cursor);
  if (changes.events.empty() && saved_ && (next == *saved_ || now < *idle_save_at_)) {
    if (now >= *idle_save_at_) idle_save_at_ = now + kIdleSaveInterval;
    reported_synced_ = reported_synced_ || watch_synced_;
    return Result<Batch>(Batch{.synced = reported_synced_});
  }
  idle_save_at_ = now + kIdleSaveInterval;
  offer_ = Offer{Batch{std::move(changes.events), true}, std::move(next)};
  return offer_->batch;
}

ConsumePlan::Step ConsumePlan::on_watch_error(const Error& error) {
  watching_ = false;
  if (error.code != ErrorCode::expired) return on_read_error(error);
  if (!saved_) return on_read_error({ErrorCode::unavailable, error.message});  // nothing to reset
  // Another instance may have kept the checkpoint current while this one was paused.
  const auto advice = "; to do that, give the consumer on_reset or delete its checkpoint: table " + checkpoint_.table +
                      ", key " + base::escape(checkpoint_key(checkpoint_.key).name);
  offer_ = Offer{Error{error.code, error.message + advice}, std::nullopt};
  return ReadCheckpoint{};
}

std::optional<ConsumePlan::Claim> ConsumePlan::claim() {
  if (!offer_) return std::nullopt;
  offer_->claimed = true;
  return Claim{saved_, offer_->next, offer_->moved_from};
}

bool ConsumePlan::is_old_checkpoint(const Event& event) const {
  const auto& key = event.record.key;
  return moved_ && checkpoint_.table == table_ && key.name == checkpoint_.key.name &&
         key.point == checkpoint_.key.point;
}

}  // namespace cantle::api
