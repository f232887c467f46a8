// Commands for keys of any type, and expiry.
#include <algorithm>

#include "cmd/respgate/commands/dispatch.h"
#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

namespace {

Outcome del(const Call& call) {
  int64_t count = 0;
  for (const auto& key : std::span(call.args).subspan(1)) {
    if (!call.view.exists(key)) continue;
    call.view.erase(key);
    ++count;
  }
  return Reply::integer(count);
}

Outcome exists(const Call& call) {
  return Reply::integer(
      std::count_if(call.args.begin() + 1, call.args.end(), [&](const auto& key) { return call.view.exists(key); }));
}

Outcome key_type(const Call& call) { return Reply::status(std::string(call.view.type_of(call.key()))); }

struct KeyTarget {
  uint8_t db = 0;
  const std::string& name;
  bool replace = false;
};

// Moves or copies the command's first key. False if that is absent or the target is taken.
bool transfer_key(const Call& call, const KeyTarget& target, bool keep_source) {
  auto& workspace = call.view.workspace;
  View other(workspace);
  other.db = target.db;
  auto* source = call.view.entry(call.key());
  if (source == nullptr || (!target.replace && other.exists(target.name))) return false;
  auto entry = keep_source ? Entry{copy_value(source->value), source->expiry} : std::move(*source);
  keep_source ? call.view.charge(memory_of(entry.value)) : call.view.erase(call.key());
  // The server decides whether a stored expiry time has passed, so this bypasses the check in View::put().
  workspace.modify(target.db, target.name).entry = std::move(entry);
  return true;
}

base::Status check_key_target(const Call& call, const KeyTarget& target) {
  if (target.db == call.view.db && target.name == call.key())
    return refuse("source and destination objects are the same");
  return base::ok();
}

Outcome rename_key(const Call& call) {
  const bool replace = call.command.name == "rename";
  if (!call.view.exists(call.key())) return refuse("no such key");
  const bool renamed = call.key() != call.args[2] && transfer_key(call, {call.view.db, call.args[2], replace}, false);
  return replace ? Reply::ok() : Reply::integer(renamed);
}

Outcome move_key(const Call& call) {
  TRY_ASSIGN(const auto db, database_arg(call.args[2]));
  const KeyTarget target{db, call.key()};
  TRY(check_key_target(call, target));
  return Reply::integer(transfer_key(call, target, false));
}

Outcome copy_key(const Call& call) {
  KeyTarget target{call.view.db, call.args[2]};
  for (size_t i = 3; i < call.args.size(); ++i) {
    if (is_word(call.args[i], "replace")) {
      target.replace = true;
    } else if (is_word(call.args[i], "db") && i + 1 < call.args.size()) {
      TRY_ASSIGN(target.db, database_arg(call.args[++i]));
    } else {
      return syntax_error();
    }
  }
  TRY(check_key_target(call, target));
  return Reply::integer(transfer_key(call, target, true));
}

// The encoding that Redis 7.0 with its default settings chooses for a new key with this value.
const char* redis_encoding(const Value& value) {
  const auto is_short = [](std::string_view text) { return text.size() <= 64; };
  const auto is_integer = [](std::string_view text) { return parse_integer(text).has_value(); };
  const auto short_field = [&](std::string_view field, std::string_view text) {
    return is_short(field) && is_short(text);
  };
  const auto short_member = [&](std::string_view member, double) { return is_short(member); };
  if (const auto* text = std::get_if<std::string>(&value))
    return is_integer(*text) ? "int" : text->size() <= 44 ? "embstr" : "raw";
  if (const auto* hash = std::get_if<Hash>(&value)) {
    if (hash->size() > 512 || !hash->for_each(short_field)) return "hashtable";
    return hash->has_ttls() ? "listpackex" : "listpack";
  }
  if (const auto* set = std::get_if<Set>(&value))
    return set->size() <= 512 && set->for_each(is_integer) ? "intset" : "hashtable";
  if (const auto* sorted = std::get_if<SortedSet>(&value))
    return sorted->size() <= 128 && sorted->for_each(short_member) ? "listpack" : "skiplist";
  return std::holds_alternative<List>(value) ? "quicklist" : std::holds_alternative<Stream>(value) ? "stream" : "raw";
}

std::vector<size_t> object_key(const Args& args) { return std::vector<size_t>(args.size() == 3 ? 1 : 0, 2); }

Outcome object_property(const Call& call) {
  const auto* entry = call.view.entry(call.args[2]);
  if (entry == nullptr) return Reply::null();
  if (is_word(call.args[1], "encoding")) return Reply::bulk(redis_encoding(entry->value));
  if (is_word(call.args[1], "refcount")) return Reply::integer(1);  // keys never share a value
  return refuse("idle time and access frequency are not tracked, because keys are never evicted");
}

Outcome describe_object(const Call& call) {
  static constexpr SubcommandRow<DataHandler> kRows[] = {{"ENCODING <key>", 3, object_property},
                                                         {"FREQ <key> (not tracked)", 3, object_property},
                                                         {"IDLETIME <key> (not tracked)", 3, object_property},
                                                         {"REFCOUNT <key>", 3, object_property}};
  return dispatch_subcommand(kRows, call.args, call);
}

Outcome expire(const Call& call) {
  const auto name = call.command.name;
  const bool relative = !name.ends_with("at");
  TRY_ASSIGN(const auto conditions, expire_conditions(std::span(call.args).subspan(3)));
  TRY_ASSIGN(auto ms, integer_arg(call.args[2]));
  if (__builtin_mul_overflow(ms, name.starts_with('p') ? 1 : 1000, &ms) ||
      __builtin_add_overflow(ms, relative ? call.view.now_ms : 0, &ms))
    return refuse("invalid expire time in '" + std::string(name) + "' command");
  auto* entry = call.view.entry(call.key());
  auto& workspace = call.view.workspace;
  const auto comparable = [&](const Expiry& expiry) {
    return conditions.gt || conditions.lt ? workspace.server_time(call.key(), expiry) : expiry.at_ms;
  };
  if (entry == nullptr || !conditions.allow(comparable(entry->expiry), comparable({ms, relative})))
    return Reply::integer(0);
  entry->expiry = {ms, relative};
  call.view.changed(call.key());
  if (ms <= 0 || workspace.has_passed(call.key(), entry->expiry)) call.view.erase(call.key());
  return Reply::integer(1);
}

Outcome ttl(const Call& call) {
  const auto name = call.command.name;
  const auto expiry = call.view.expiry_of(call.key());
  if (!expiry || expiry->at_ms == 0) return Reply::integer(expiry ? -1 : -2);
  // A TTL that this run has set is still on the gateway's clock. Every other expiry time is on the servers'.
  const bool remaining = name.ends_with("ttl");
  const auto offset = remaining != expiry->relative ? call.view.workspace.clock_offset_ms(call.key()) : 0;
  int64_t ms = 0;
  if (__builtin_sub_overflow(expiry->at_ms, remaining ? call.view.now_ms + offset : -offset, &ms)) ms = INT64_MAX;
  ms = std::max<int64_t>(ms, 0);
  return Reply::integer(name.starts_with('p') ? ms : (ms / 1000) + int{ms % 1000 >= 500});
}

Outcome persist(const Call& call) {
  auto* entry = call.view.entry(call.key());
  if (entry == nullptr || entry->expiry.at_ms == 0) return Reply::integer(0);
  entry->expiry = {};
  call.view.changed(call.key());
  return Reply::integer(1);
}

void rename_events(EventList& list) {
  list.add('g', "rename_from", list.written.front());
  list.add('g', "rename_to", list.written.back());
}

void move_events(EventList& list) {
  list.add('g', "move_from", list.written.front());
  list.add('g', "move_to", list.written.back());
}

}  // namespace

Commands key_commands() {
  return {
      {"copy", -3, kWrite, kTwoKeys, copy_key, WriteKind::adds, result_event('g', "copy_to")},
      {"del", -2, kWrite | Command::metadata | Command::overwrites | Command::deletes, kAllKeys, del,
       WriteKind::consumes, event_per_key('g', "del")},
      {"exists", -2, kRead | Command::metadata, kAllKeys, exists},
      {"expire", -3, kWrite, kOneKey, expire, WriteKind::expires, result_event('g', "expire")},
      {"expireat", -3, kWrite, kOneKey, expire, WriteKind::expires, result_event('g', "expire")},
      {"expiretime", 2, kRead | Command::metadata, kOneKey, ttl},
      {"move", 3, kWrite, kOneKey, move_key, WriteKind::neutral, custom_events(move_events)},
      {"object", -2, kRead, {.find = object_key}, describe_object},
      {"persist", 2, kWrite, kOneKey, persist, WriteKind::neutral, result_event('g', "persist")},
      {"pexpire", -3, kWrite, kOneKey, expire, WriteKind::expires, result_event('g', "expire")},
      {"pexpireat", -3, kWrite, kOneKey, expire, WriteKind::expires, result_event('g', "expire")},
      {"pexpiretime", 2, kRead | Command::metadata, kOneKey, ttl},
      {"pttl", 2, kRead | Command::metadata, kOneKey, ttl},
      {"rename", 3, kWrite | Command::overwrites, kTwoKeys, rename_key, WriteKind::neutral,
       custom_events(rename_events)},
      {"renamenx", 3, kWrite | Command::overwrites, kTwoKeys, rename_key, WriteKind::neutral,
       custom_events(rename_events)},
      {"touch", -2, kRead | Command::metadata, kAllKeys, exists},
      {"ttl", 2, kRead | Command::metadata, kOneKey, ttl},
      {"type", 2, kRead | Command::metadata, kOneKey, key_type},
      {"unlink", -2, kWrite | Command::metadata | Command::overwrites | Command::deletes, kAllKeys, del,
       WriteKind::consumes, event_per_key('g', "del")},
  };
}

}  // namespace cantle::respgate
