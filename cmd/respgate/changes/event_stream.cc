#include "cmd/respgate/changes/event_stream.h"

#include "cmd/respgate/changes/keyspace_events.h"

namespace cantle::respgate {

namespace {

constexpr size_t kHeldEventBytesMax = size_t{64} << 20;

size_t held_bytes_of(const EventStream::Messages& messages) {
  size_t bytes = 0;
  for (const auto& message : messages) bytes += sizeof(Message) + message.channel.size() + message.payload.size();
  return bytes;
}

}  // namespace

void EventStream::add_record(Messages messages) {
  EventOrder<Messages>::Record record;
  for (const auto& message : messages) {
    const auto key = stored_key_of_event(message);
    if (!key) continue;
    record.keys.insert(*key);
    if (!broker_.subscriptions.matches(message).empty()) record.heard.insert(*key);
  }
  hold(messages);
  record.events = std::move(messages);
  order_.add_record(std::move(record));
  phase_ == Phase::awaiting_records ? try_end_round() : start_soon();
}

void EventStream::add_change(const model::WatchEvent& event) {
  static const auto ordered_record = message_key(0);
  if (phase_ == Phase::awaiting_records) try_end_round();
  if (event.key == ordered_record) last_record_ = model::quorum_lsn(event.version);
  if (!event.expired) return order_.add_write(event.key);
  const auto record = split_record(event.key, "");
  if (!record) return;
  auto messages =
      event_messages(classes_, {'x', "expired", database_of(event.key).value_or(0), std::string(record->name)});
  hold(messages);
  order_.add_expiry(event.key, std::move(messages));
  start_soon();
}

// The caller is in the middle of reading a watch, so a failure is reported later.
void EventStream::hold(const Messages& messages) {
  const bool fitted = bytes_ <= kHeldEventBytesMax;
  bytes_ += held_bytes_of(messages);
  if (!fitted || bytes_ <= kHeldEventBytesMax) return;
  table_.client().defer([weak = weak_from_this()] {
    if (const auto self = weak.lock(); self && self->phase_ != Phase::ended)
      self->on_failure_({base::Code::overloaded, "64 MiB of messages waited for a partition of the table"});
  });
}

// What arrives in the same turn shares the round.
void EventStream::start_soon() {
  if (phase_ != Phase::idle || order_.empty()) return;
  phase_ = Phase::starting;
  table_.client().defer([weak = weak_from_this()] {
    if (const auto self = weak.lock(); self && self->phase_ == Phase::starting) self->start_round();
  });
}

void EventStream::start_round() {
  auto round = order_.begin_round();
  const bool awaits_records = round.has_expiries && classes_.find_first_not_of("xKE") != std::string::npos;
  if (awaits_records) round.keys.insert(message_key(0));
  if (round.keys.empty()) return end_round();
  phase_ = Phase::awaiting_changes;
  feeds_.catch_up(table_, round.keys, [weak = weak_from_this(), awaits_records](const base::Status& status) {
    const auto self = weak.lock();
    if (!self || self->phase_ == Phase::ended) return;
    if (!status) return self->on_failure_(status.error());
    self->phase_ = Phase::awaiting_records;
    self->awaited_record_ = awaits_records ? self->last_record_ : model::Lsn();
    self->try_end_round();
  });
}

// The broker's own watch ends with an error if it cannot get that far.
void EventStream::try_end_round() {
  if (awaited_record_ == model::Lsn() || broker_.has_read(table_, awaited_record_)) end_round();
}

void EventStream::end_round() {
  phase_ = Phase::idle;
  for (auto& messages : order_.end_round()) {
    bytes_ -= held_bytes_of(messages);
    broker_.enqueue(table_, std::move(messages));
  }
  start_soon();
}

void EventStream::flush() {
  order_.begin_round();
  end_round();
  phase_ = Phase::ended;
}

}  // namespace cantle::respgate
