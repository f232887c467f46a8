// Keyspace notifications: the setting notify-keyspace-events, and the messages for events.
//
// A command's events are published in its own commit, so none is lost or sent for a write that did not happen.
#pragma once

#include "cmd/respgate/commands/command.h"

namespace cantle::respgate {

// Checks a value of the setting, and returns it as CONFIG GET shows it. The error is a reply.
base::Result<std::string> canonical_event_classes(std::string_view setting);
// The letters of the classes and of K and E. Empty if no message would be published.
std::string enabled_event_classes(std::string_view setting);

// The messages for one event, as far as `enabled` has its class.
std::vector<Message> event_messages(std::string_view enabled, const KeyEvent& event);
// The key that a message is about, if it is a keyspace notification.
std::optional<std::string_view> key_of_event(const Message& message);
std::optional<std::string> stored_key_of_event(const Message& message);
// Whether a subscription to this channel or pattern could get one.
bool may_receive_events(std::string_view name, bool is_pattern);

// Whether `expired` must be placed among other events.
bool orders_expiry(std::string_view enabled);
// Publishes a marker for a write that has no event, if EventOrder needs one.
void mark_write(View& view, uint8_t db, const std::string& key);
// Publishes the events of a command that has written these keys.
void publish_events(const Call& call, std::span<const WrittenKey> written);

}  // namespace cantle::respgate
