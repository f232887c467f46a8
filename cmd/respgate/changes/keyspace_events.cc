#include "cmd/respgate/changes/keyspace_events.h"

#include <algorithm>
#include <set>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

namespace {

constexpr std::string_view kEventClasses = "g$lshzxetd";
constexpr std::string_view kKeyspacePrefix = "__keyspace@", kKeyeventPrefix = "__keyevent@";

std::string event_channel(std::string_view prefix, uint8_t db, std::string_view name) {
  return std::string(prefix).append(std::to_string(db)).append("__:").append(name);
}

std::vector<KeyEvent> declared_events(const Call& call, std::span<const WrittenKey> written) {
  const auto& [form, kind, name, derive] = call.command.events;
  EventList list{call, written};
  if (form == Events::Form::change) list.add_change(kind, name, written.back());
  if (form == Events::Form::result) list.add_result(kind, name, written.back());
  if (form == Events::Form::per_key)
    for (const auto& key : written) list.add(kind, name, key);
  if (form == Events::Form::custom) derive(list);
  return std::move(list.events);
}

}  // namespace

base::Result<std::string> canonical_event_classes(std::string_view setting) {
  const auto refused = [](const std::string& reason) {
    return refuse("CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - " + reason);
  };
  if (setting.find_first_not_of("Ag$lshzxeKEtmdn") != std::string_view::npos)
    return refused("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
  if (setting.find_first_of("mn") != std::string_view::npos)
    return refused("the classes m and n are not supported; remove them");
  const auto has = [&](char letter) { return setting.contains(letter); };
  std::string letters;
  for (const char letter : kEventClasses)
    if (has(letter) || has('A')) letters += letter;
  if (letters == kEventClasses) letters = "A";
  return letters + (has('K') ? "K" : "") + (has('E') ? "E" : "");
}

std::string enabled_event_classes(std::string_view setting) {
  auto letters = canonical_event_classes(setting).value_or("");
  if (letters.starts_with('A')) letters.replace(0, 1, kEventClasses);
  const size_t channels = letters.find_first_of("KE");
  return channels == 0 || channels == std::string::npos ? "" : letters;
}

std::vector<Message> event_messages(std::string_view enabled, const KeyEvent& event) {
  const auto has = [&](char letter) { return enabled.contains(letter); };
  std::vector<Message> messages;
  if (has(event.kind) && has('K'))
    messages.push_back({event_channel(kKeyspacePrefix, event.db, event.key), event.name});
  if (has(event.kind) && has('E'))
    messages.push_back({event_channel(kKeyeventPrefix, event.db, event.name), event.key});
  return messages;
}

std::optional<std::string_view> key_of_event(const Message& message) {
  const std::string_view channel = message.channel;
  if (channel.starts_with(kKeyeventPrefix)) return message.payload;
  const size_t end = channel.starts_with(kKeyspacePrefix) ? channel.find("__:") : std::string_view::npos;
  return end == std::string_view::npos ? std::nullopt : std::optional(channel.substr(end + 3));
}

std::optional<std::string> stored_key_of_event(const Message& message) {
  static_assert(kKeyspacePrefix.size() == kKeyeventPrefix.size());
  const auto key = key_of_event(message);
  if (!key) return std::nullopt;
  const auto rest = std::string_view(message.channel).substr(kKeyspacePrefix.size());
  const auto db = database_arg(rest.substr(0, rest.find('_')));
  return db ? std::optional(stored_key(*db, *key)) : std::nullopt;
}

bool may_receive_events(std::string_view name, bool is_pattern) {
  const size_t special = is_pattern ? name.find_first_of("*?[\\") : std::string_view::npos;
  const auto literal = name.substr(0, special);
  return std::ranges::any_of(std::array{kKeyspacePrefix, kKeyeventPrefix}, [&](std::string_view prefix) {
    return literal.starts_with(prefix) || (special != std::string_view::npos && prefix.starts_with(literal));
  });
}

bool orders_expiry(std::string_view enabled) {
  return enabled.contains('x') && enabled.find_first_not_of("xKE") != std::string_view::npos;
}

// The marker is an event without a name. It is a shard message, so that no pattern matches it.
void mark_write(View& view, uint8_t db, const std::string& key) {
  if (orders_expiry(view.event_classes)) view.publish_event({event_channel(kKeyeventPrefix, db, ""), key, true});
}

void publish_events(const Call& call, std::span<const WrittenKey> written) {
  auto& view = call.view;
  auto events = declared_events(call, written);
  std::ranges::move(std::exchange(view.further_events, {}), std::back_inserter(events));
  std::set<std::pair<uint8_t, std::string_view>> announced;
  for (const auto& event : events)
    for (const auto& message : event_messages(view.event_classes, event)) {
      view.publish_event(message);
      announced.emplace(event.db, event.key);
    }
  for (const auto& key : written)
    if (announced.emplace(key.db, key.name).second) mark_write(view, key.db, key.name);
}

}  // namespace cantle::respgate
