#include "cmd/respgate/data/view.h"

#include "cmd/respgate/changes/keyspace_events.h"
#include "cmd/respgate/protocol/parser.h"
#include "cmd/respgate/txn/errors.h"
#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

namespace {
// A write removes an expired field for each of its arguments, within these limits, so it keeps up with the TTLs that it
// sets. The others stay hidden until the background removes them.
constexpr size_t kFieldsExpiredByCommandMin = 32, kFieldsExpiredByCommandMax = 2048;
}  // namespace

View::View(Workspace& keys) : workspace(keys), now_ms(keys.now_ms), random(keys.store.random()) {}

Entry& View::load(const std::string& key) {
  auto& found = workspace.load(locate_key(db, key)).entry;
  if (write_arguments > 0 && !workspace.ttl_hashes.empty())
    expire_fields(key, std::clamp(write_arguments, kFieldsExpiredByCommandMin, kFieldsExpiredByCommandMax));
  return found;
}

Entry* View::entry(const std::string& key) {
  auto& found = load(key);
  return is_present(found.value) ? &found : nullptr;
}

// An emptied collection is kept, because it lists the pages to delete.
Entry& View::fill_absent(const std::string& key, Value empty) {
  auto& found = load(key);
  if (found.value.index() != empty.index()) found.value = std::move(empty);
  found.expiry = {};
  return found;
}

void View::changed(const std::string& key) { workspace.modify(db, key); }

void View::put(const std::string& key, Value value, Expiry expiry) {
  charge(memory_of(value));
  const bool expired = workspace.has_passed(key, expiry);
  workspace.modify(db, key).entry = expired ? Entry() : Entry{std::move(value), expiry};
}

std::optional<Expiry> View::expiry_of(const std::string& key) {
  const auto stored = locate_key(db, key);
  const auto* slot = workspace.loaded(stored);
  if (slot == nullptr) {
    const auto& state = workspace.read(stored, false);
    if (!state.found) return std::nullopt;
    if (!workspace.has_ended(stored, state.value)) return Expiry{static_cast<int64_t>(state.expires_ms.value_or(0))};
  } else if (is_present(slot->entry.value)) {
    return slot->entry.expiry;
  }
  // For the events of an ended hash.
  if (write_arguments > 0 && (slot == nullptr || !workspace.ttl_hashes.empty())) load(key);
  return std::nullopt;
}

uint64_t View::expire_fields(const std::string& key, uint64_t limit) {
  const auto stored = locate_key(db, key);
  const auto known = workspace.ttl_hashes.find(stored);
  if (known == workspace.ttl_hashes.end() || !known->second.due) return 0;
  // This is not one of the command's writes, from which its own events follow.
  auto log = std::exchange(workspace.write_log, std::nullopt);
  auto& found = workspace.modify(db, key).entry;
  workspace.write_log = std::move(log);
  known->second.edited = false;
  const auto announce = [&](char kind, const char* name) {
    for (const auto& message : event_messages(event_classes, {kind, name, db, key})) publish_event(message);
  };
  announce('h', "hexpired");
  if (!event_classes.contains('h')) mark_write(*this, db, key);
  if (auto* hash = std::get_if<Hash>(&found.value); hash != nullptr && !hash->empty())
    return hash->erase_expired(limit);
  // The commit of a predicted value may keep the key's TTL, which a new key must not get.
  if (workspace.reads.used_prediction()) workspace.stop({});
  found = {};
  announce('g', "del");
  return 1;
}

base::Result<int64_t> View::require_field_ttls(const std::string& key) {
  auto& store = workspace.store;
  if (!store.may_store_field_ttls()) workspace.require(fetch_map(store));  // the table may have been upgraded
  if (store.may_store_field_ttls()) return workspace.field_time(locate_key(db, key));
  return base::fail(base::Code::invalid, "ERR " + field_ttl_advice(store.table()));
}

std::string_view View::type_of(const std::string& key) {
  if (!exists(key)) return "none";
  const auto stored = locate_key(db, key);
  if (workspace.loaded(stored) == nullptr &&
      !is_tagged(workspace.split(stored, workspace.read(stored, false).value).value))
    return "string";
  return type_name(workspace.load(stored).entry.value);
}

void View::prefetch(std::span<const std::string> keys) {
  std::vector<KeyRead> wanted;
  for (const auto& key : keys) wanted.push_back({locate_key(db, key)});
  workspace.prefetch(std::move(wanted));
}

const std::string& View::internal(std::string_view name) {
  const auto key = internal_key(name);
  const auto written = workspace.records.find(key);
  if (written == workspace.records.end()) return workspace.read(key, true).value;
  ++workspace.write_uses;
  return written->second;
}

void View::put_internal(std::string_view name, std::string value) {
  charge(value.size());
  workspace.records[internal_key(name)] = std::move(value);
  ++workspace.write_uses;
}

base::Status View::publish(const Message& message) {
  if (message.payload.size() > kRequestBytesMax) workspace.refuse("a published message may have at most 16 MiB");
  auto encoded = encode_message(message);
  const auto slot = message_slot(message.channel);
  if (workspace.published[slot] + encoded.size() > model::kValueMax) {
    const auto reference = reference_to(message);
    charge(message.payload.size());
    for (size_t offset = 0; const auto& key : part_keys(reference))
      workspace.records[key] =
          message.payload.substr(std::exchange(offset, offset + model::kValueMax), model::kValueMax);
    encoded = encode_message(reference);
  }
  if ((workspace.published[slot] += encoded.size()) > model::kValueMax)
    workspace.refuse("one MULTI block or script publishes too many messages; divide it");
  append_message(message.shard ? slot : workspace.ordered_slot, encoded);
  return base::ok();
}

void View::publish_event(const Message& message) { append_message(workspace.ordered_slot, encode_message(message)); }

void View::add_event(char kind, std::string_view name, const std::string& key) {
  if (!event_classes.empty()) further_events.push_back({kind, std::string(name), db, key});
}

// Messages in different records are not ordered, so a group of units is divided before one record is full.
void View::append_message(uint8_t slot, const std::string& encoded) {
  const auto is_full = [&] { return workspace.records[message_key(slot)].size() + encoded.size() > model::kValueMax; };
  for (const bool ordered = slot == workspace.ordered_slot; is_full(); workspace.ordered_slot += ordered)
    if (!workspace.has_one_unit() || ++slot == 0)
      workspace.refuse("the messages and keyspace events of one transaction are too large; divide it");
  charge(encoded.size());
  workspace.records[message_key(slot)].append(encoded);
  ++workspace.write_uses;
}

void View::block(Wait awaited) {
  if (!standalone) return;
  if (wait) awaited.yielded = wait->yielded;
  for (const auto& key : awaited.keys) {
    const auto stored = locate_key(db, key);
    const auto* state = workspace.reads.use(stored, false);
    if (!stored.empty())
      awaited.seen[stored] = state != nullptr && state->found ? std::optional(state->version) : std::nullopt;
    if (awaited.yielded.empty()) workspace.awaited.emplace(stored, awaited.group);
  }
  wait = std::move(awaited);
}

bool View::yield_to_waiters(const std::string& key, const std::string& group) {
  constexpr int64_t kTurnWaitMaxMs = 1000;
  if (!standalone || turn.queue == nullptr) return false;
  const auto stored = locate_key(db, key);
  const bool blocked_in_run = turn.ticket == 0 && workspace.awaited.contains({stored, group});
  if (!blocked_in_run && !turn.queue->must_yield(turn, stored, group)) return false;
  block({.keys = {key}, .timeout_ms = kTurnWaitMaxMs, .group = group, .yielded = stored, .once = true});
  return true;
}

void View::check_time() { workspace.check_time(); }
void View::charge(size_t bytes) { workspace.charge(bytes); }
void View::release(size_t bytes) { workspace.release(bytes); }
bool View::stopped() const { return workspace.stopped().has_value(); }

void View::exceed(std::string text) {
  workspace.set_stop({Stop::Cause::refused, {base::Code::too_large, std::move(text)}});
}

}  // namespace cantle::respgate
