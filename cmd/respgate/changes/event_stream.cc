#include "cmd/respgate/changes/event_stream.h"

#include "cmd/respgate/changes/keyspace_events.h"
#include "cmd/respgate/txn/name_records.h"

namespace cantle::respgate {

namespace {

constexpr size_t kHeldEventBytesMax = size_t{64} << 20;
constexpr size_t kNamesPerRead = model::kTxnReadBytesMax / kKeyNameMax / 2;

size_t held_bytes_of(const EventStream::Messages& messages) {
  size_t bytes = 0;
  for (const auto& message : messages) bytes += sizeof(Message) + message.channel.size() + message.payload.size();
  return bytes;
}

}  // namespace

void EventStream::add_record(Messages messages, model::Lsn lsn) {
  Order::Record record{.lsn = lsn.value};
  for (const auto& message : messages) {
    const auto key = stored_key_of_event(message);
    if (!key) continue;
    record.keys.insert(*key);
    if (!broker_.subscriptions.matches(message).empty()) record.heard.insert(*key);
  }
  hold(held_bytes_of(messages));
  record.events.messages = std::move(messages);
  order_.add_record(std::move(record));
  phase_ == Phase::awaiting_records ? try_end_round() : start_soon();
}

void EventStream::add_change(const model::WatchEvent& event) {
  static const auto ordered_record = message_key(0);
  const auto lsn = model::quorum_lsn(event.version);
  if (phase_ == Phase::awaiting_records) try_end_round();
  if (event.key == ordered_record) last_record_ = lsn;
  const auto record = split_record(event.key, event.value);
  if (!event.expired) {
    // A later write may delete the name record before it is read.
    if (record && !long_names_.empty()) learn_name(event.key, record->name);
    return order_.add_write(event.key, lsn.value);
  }
  if (!database_of(event.key)) return;
  Held expiry;
  if (record) {
    expiry.messages = expiry_messages(event.key, record->name);
  } else {
    expiry.long_key = event.key;
    auto& known = long_names_[event.key];
    ++known.expiries;
    known.requested = false;
  }
  hold(held_bytes_of(expiry.messages));
  order_.add_expiry(event.key, std::move(expiry));
  start_soon();
}

EventStream::Messages EventStream::expiry_messages(const std::string& key, std::string_view name) const {
  return event_messages(classes_, {'x', "expired", database_of(key).value_or(0), std::string(name)});
}

void EventStream::learn_name(const std::string& key, std::string_view name) {
  const auto known = long_names_.find(key);
  if (known == long_names_.end() || !known->second.name.empty()) return;
  known->second.name = name;
  hold(name.size());
}

// The caller is in the middle of reading a watch, so a failure is reported later.
void EventStream::hold(size_t bytes) {
  const bool fitted = bytes_ <= kHeldEventBytesMax;
  bytes_ += bytes;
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
  round_ = order_.begin_round();
  phase_ = Phase::reading;
  read_names();
  read_cuts();
  if (reads_ == 0) await_changes();
}

void EventStream::read_names() {
  std::vector<std::string> keys;
  for (auto& [key, known] : long_names_)
    if (known.name.empty() && !std::exchange(known.requested, true)) keys.push_back(key);
  for (size_t first = 0; first < keys.size(); first += kNamesPerRead) {
    const auto part = std::span(keys).subspan(first, std::min(kNamesPerRead, keys.size() - first));
    std::vector<std::string> records;
    for (const auto& key : part) records.push_back(name_record_key(key));
    const auto on_read = [wanted = std::vector(part.begin(), part.end())](EventStream& self, const Snapshot& states) {
      for (const auto& key : wanted) {
        const auto& state = states.at(name_record_key(key));
        if (state.found) self.learn_name(key, state.value);
        if (!state.found) self.round_.keys.insert(key);  // waits for the write that deleted the record
      }
    };
    table_.read(std::move(records), {.timeout = table_.timeout()}, begin_read(on_read));
  }
}

void EventStream::read_cuts() {
  cuts_.clear();
  const auto on_read = [](EventStream& self, const Snapshot& states) {
    const auto record_lsn = lsn_of_read(states.at(message_key(0))).value_or(model::Lsn());
    for (const auto& [key, state] : states)
      self.cuts_[key] = {lsn_of_read(state).value_or(model::Lsn{UINT64_MAX}).value, record_lsn.value};
  };
  for (auto next = round_.uncertain.begin(); next != round_.uncertain.end();) {
    std::vector keys{message_key(0)};
    while (next != round_.uncertain.end() && keys.size() < model::kTxnBasicKeysMax) keys.push_back(*next++);
    table_.read_stamps(std::move(keys), {.timeout = table_.timeout()}, begin_read(on_read));
  }
}

client::Done<Snapshot> EventStream::begin_read(OnRead on_read) {
  ++reads_;
  return [weak = weak_from_this(), on_read = std::move(on_read)](const base::Result<Snapshot>& states) {
    const auto self = weak.lock();
    if (!self || self->phase_ == Phase::ended) return;
    if (!states) return self->on_failure_(states.error());
    on_read(*self, *states);
    if (--self->reads_ == 0) self->await_changes();
  };
}

void EventStream::await_changes() {
  auto round = std::exchange(round_, {});
  const bool awaits_records = round.has_expiries && orders_expiry(classes_);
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
  deliver(order_.end_round(cuts_));
  start_soon();
}

void EventStream::deliver(std::vector<Held> ready) {
  for (auto& [messages, long_key] : ready) {
    bytes_ -= held_bytes_of(messages);
    if (const auto known = long_names_.find(long_key); known != long_names_.end()) {
      const auto& name = known->second.name;
      if (!name.empty()) messages = expiry_messages(long_key, name);
      if (--known->second.expiries == 0) bytes_ -= long_names_.extract(known).mapped().name.size();
    }
    broker_.enqueue(table_, std::move(messages));
  }
}

void EventStream::flush() {
  phase_ = Phase::ended;
  deliver(order_.flush());
}

}  // namespace cantle::respgate
