// How a write command declares its keyspace events.
//
// Most commands use one of the three common forms below. Others name a function that fills the EventList. A handler can
// also call View::add_event() for an event that its arguments do not show.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "cmd/respgate/data/view.h"

namespace cantle::respgate {

struct Call;

// `kind` is always an event's class in notify-keyspace-events, such as 'l' for lists.
struct EventList {
  const Call& call;
  std::span<const WrittenKey> written;  // in order, and not empty; a key may repeat
  std::vector<KeyEvent> events{};

  static bool exists(const WrittenKey& key) { return is_present(key.entry->value); }
  void add(char kind, std::string_view name, const WrittenKey& key) {
    events.push_back({kind, std::string(name), key.db, key.name});
  }
  // Also adds `del` if the change emptied the key.
  void add_change(char kind, std::string_view name, const WrittenKey& key) {
    add(kind, name, key);
    if (!exists(key)) add('g', "del", key);
  }
  // Adds `del` instead if the key is gone.
  void add_result(char kind, std::string_view name, const WrittenKey& key) {
    exists(key) ? add(kind, name, key) : add('g', "del", key);
  }
};

struct Events {
  enum class Form : uint8_t { undeclared, none, change, result, per_key, custom };
  Form form = Form::undeclared;
  char kind = 0;
  std::string_view name{};
  void (*derive)(EventList&) = nullptr;
};

constexpr Events kNoEvents{Events::Form::none};
// EventList::add_change() for the last key written, as for LPOP.
constexpr Events change_event(char kind, std::string_view name) { return {Events::Form::change, kind, name}; }
// EventList::add_result() for the last key written, as for SINTERSTORE or EXPIRE.
constexpr Events result_event(char kind, std::string_view name) { return {Events::Form::result, kind, name}; }
// One event for every key written, as for MSET.
constexpr Events event_per_key(char kind, std::string_view name) { return {Events::Form::per_key, kind, name}; }
constexpr Events custom_events(void (*derive)(EventList&)) { return {.form = Events::Form::custom, .derive = derive}; }

}  // namespace cantle::respgate
