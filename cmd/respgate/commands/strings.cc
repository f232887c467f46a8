// Strings and counters.
#include "cmd/respgate/commands/string_value.h"
#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

namespace {

// `unit` is ex, px, exat or pxat.
base::Result<Expiry> expiry_arg(const Call& call, std::string_view unit, const std::string& arg) {
  TRY_ASSIGN(auto ms, integer_arg(arg));
  const bool relative = !unit.ends_with("at");
  if (ms <= 0 || __builtin_mul_overflow(ms, unit[0] == 'e' ? 1000 : 1, &ms) ||
      __builtin_add_overflow(ms, relative ? call.view.now_ms : 0, &ms))
    return refuse("invalid expire time in '" + std::string(call.command.name) + "' command");
  return Expiry{ms, relative};
}

// The options of SET and GETEX.
struct SetOptions {
  std::string condition{};  // nx, xx or ifeq
  std::string ttl{};        // a unit, keepttl or persist
  const std::string *time = nullptr, *expected = nullptr;
  bool get = false;
};

base::Result<SetOptions> set_options(const Args& args, bool is_set) {
  SetOptions options;
  for (size_t i = is_set ? 3 : 2; i < args.size(); ++i) {
    const auto word = lower(args[i]);
    const auto choose = [&](std::string& choice) {
      if (choice.empty()) choice = word;
      return choice == word;
    };
    const bool timed = (word == "ex" || word == "px" || word == "exat" || word == "pxat") && i + 1 < args.size();
    if (timed) options.time = &args[++i];
    if (is_set && word == "get")
      options.get = true;
    else if (is_set && word == "ifeq" && i + 1 < args.size() && options.expected == nullptr &&
             choose(options.condition))
      options.expected = &args[++i];
    else if (!(is_set && (word == "nx" || word == "xx") && choose(options.condition)) &&
             !((timed || word == (is_set ? "keepttl" : "persist")) && choose(options.ttl)))
      return syntax_error();
  }
  return options;
}

// Replaces the value and keeps the expiry time.
void update_string(const Call& call, std::string value) {
  auto* entry = call.view.entry(call.key());
  if (entry == nullptr) return call.view.put(call.key(), std::move(value));
  entry->value = std::move(value);
  call.view.changed(call.key());
}

Outcome get(const Call& call) {
  TRY_ASSIGN(const auto value, StringValue::find(call.view, call.key()));
  return value.reply();
}

base::Result<bool> has_value(const Call& call, const std::string& expected) {
  TRY_ASSIGN(const auto value, StringValue::find(call.view, call.key()));
  return value.present() && value.size() == expected.size() && value.read(0, expected.size()) == expected;
}

base::Result<bool> may_set(const Call& call, const SetOptions& options) {
  if (options.expected != nullptr) return has_value(call, *options.expected);
  return options.condition.empty() || (options.condition == "xx") == call.view.exists(call.key());
}

Outcome set(const Call& call) {
  TRY_ASSIGN(const auto options, set_options(call.args, true));
  Expiry expiry;
  if (options.time != nullptr) {
    TRY_ASSIGN(expiry, expiry_arg(call, options.ttl, *options.time));
  }
  TRY_ASSIGN(auto reply, options.get ? get(call) : Reply::ok());
  TRY_ASSIGN(const bool allowed, may_set(call, options));
  if (!allowed) return options.get ? std::move(reply) : Reply::null();
  if (options.ttl == "keepttl")
    update_string(call, call.args[2]);
  else
    call.view.put(call.key(), call.args[2], expiry);
  return reply;
}

Outcome setex(const Call& call) {
  TRY_ASSIGN(const auto expiry, expiry_arg(call, call.command.name == "setex" ? "ex" : "px", call.args[2]));
  call.view.put(call.key(), call.args[3], expiry);
  return Reply::ok();
}

Outcome getset(const Call& call) {
  auto old = get(call);
  if (old) call.view.put(call.key(), call.args[2]);
  return old;
}

Outcome getdel(const Call& call) {
  auto old = get(call);
  if (old && old->kind == Reply::Kind::bulk) call.view.erase(call.key());
  return old;
}

Outcome delifeq(const Call& call) {
  TRY_ASSIGN(const bool equal, has_value(call, call.args[2]));
  if (equal) call.view.erase(call.key());
  return Reply::integer(equal);
}

Outcome getex(const Call& call) {
  TRY_ASSIGN(const auto options, set_options(call.args, false));
  TRY_ASSIGN(auto reply, get(call));
  auto* entry = call.view.entry(call.key());
  if (entry == nullptr || options.ttl.empty()) return reply;
  TRY_ASSIGN(const auto expiry, options.time != nullptr ? expiry_arg(call, options.ttl, *options.time) : Expiry());
  if (call.view.workspace.has_passed(call.key(), expiry)) {
    call.view.erase(call.key());
  } else if (expiry.at_ms != 0 || entry->expiry.at_ms != 0) {
    entry->expiry = expiry;
    call.view.changed(call.key());
  }
  return reply;
}

Outcome mget(const Call& call) {
  auto out = Reply::array();
  for (const auto& key : std::span(call.args).subspan(1)) {
    const auto value = StringValue::find(call.view, key);
    if (!out.add(value ? value->reply() : Reply::null())) break;
  }
  return out;
}

Outcome mset(const Call& call) {
  if (call.args.size() % 2 == 0) return arity_error(call.command.name);
  for (size_t i = 1; i < call.args.size(); i += 2) call.view.put(call.args[i], call.args[i + 1]);
  return Reply::ok();
}

Outcome msetnx(const Call& call) {
  if (call.args.size() % 2 == 0) return arity_error(call.command.name);
  for (size_t i = 1; i < call.args.size(); i += 2)
    if (call.view.exists(call.args[i])) return Reply::integer(0);
  TRY(mset(call));
  return Reply::integer(1);
}

Outcome string_length(const Call& call) {
  TRY_ASSIGN(const auto value, StringValue::find(call.view, call.key()));
  return Reply::integer(value.size());
}

Outcome overwrite(const Call& call, size_t offset, const std::string& bytes) {
  TRY_ASSIGN(auto value, StringValue::find(call.view, call.key()));
  TRY(value.write(offset, bytes));
  return Reply::integer(value.size());
}

Outcome append(const Call& call) {
  TRY_ASSIGN(const auto length, string_length(call));
  return overwrite(call, length.number, call.args[2]);
}

Outcome setrange(const Call& call) {
  TRY_ASSIGN(const auto offset, integer_arg(call.args[2]));
  if (offset < 0) return refuse("offset is out of range");
  return call.args[3].empty() ? string_length(call) : overwrite(call, offset, call.args[3]);
}

Outcome getrange(const Call& call) {
  TRY_ASSIGN(const auto start, integer_arg(call.args[2]));
  TRY_ASSIGN(const auto stop, integer_arg(call.args[3]));
  TRY_ASSIGN(const auto value, StringValue::find(call.view, call.key()));
  return value.reply(is_reversed_from_end(start, stop) ? Slice() : string_slice(start, stop, value.size()));
}

base::Result<std::string> counter_text(const Call& call) {
  constexpr size_t kLongerThanAnyNumber = 8192;
  TRY_ASSIGN(const auto value, StringValue::find(call.view, call.key()));
  return value.present() ? value.read(0, kLongerThanAnyNumber) : "0";
}

// The servers' own incr is not used, because it accepts values such as "007" that Redis refuses.
Outcome incrby(const Call& call) {
  TRY_ASSIGN(auto by, call.args.size() > 2 ? integer_arg(call.args[2]) : 1);
  if (call.command.name.starts_with("decr") && __builtin_sub_overflow(0, by, &by))
    return refuse("decrement would overflow");
  TRY_ASSIGN(const auto text, counter_text(call));
  TRY_ASSIGN(const auto old, integer_arg(text));
  TRY_ASSIGN(const auto sum, checked_sum(old, by));
  update_string(call, std::to_string(sum));
  return Reply::integer(sum);
}

Outcome incrbyfloat(const Call& call) {
  TRY_ASSIGN(const auto text, counter_text(call));
  const auto old = parse_long_double(text), by = parse_long_double(call.args[2]);
  if (!old || !by) return refuse("value is not a valid float");
  TRY_ASSIGN(const auto sum, checked_float_sum(*old, *by));
  update_string(call, sum);
  return Reply::bulk(sum);
}

bool has_set_option(const Args& args, std::initializer_list<std::string_view> options) {
  for (size_t i = 3; i < args.size(); ++i) {
    for (const auto option : options)
      if (is_word(args[i], option)) return true;
    if (is_word(args[i], "ifeq")) ++i;  // its value may look like an option
  }
  return false;
}

bool is_plain_set(const Args& args) { return !has_set_option(args, {"nx", "xx", "ifeq", "get", "keepttl"}); }
bool set_has_ttl(const Args& args) { return has_set_option(args, {"ex", "px", "exat", "pxat"}); }

WriteKind set_kind(const Call& call) {
  if (!set_has_ttl(call.args)) return WriteKind::adds;
  return has_set_option(call.args, {"nx", "ifeq"}) ? WriteKind::locks : WriteKind::adds_with_ttl;
}

void setex_events(EventList& list) {
  const auto& key = list.written.back();
  list.add('$', "set", key);
  list.add('g', "expire", key);
  if (!EventList::exists(key)) list.add('x', "expired", key);
}

void set_events(EventList& list) {
  set_has_ttl(list.call.args) ? setex_events(list) : list.add_change('$', "set", list.written.back());
}

void getex_events(EventList& list) {
  list.add_result('g', is_word(list.call.args.back(), "persist") ? "persist" : "expire", list.written.front());
}

}  // namespace

Commands string_commands() {
  constexpr Command::Keys kPairKeys{1, -1, 2};
  return {
      {"append", 3, kWrite | Command::keeps_ttl, kOneKey, append, WriteKind::adds, change_event('$', "append")},
      {"decr", 2, kWrite | Command::keeps_ttl, kOneKey, incrby, WriteKind::adds, change_event('$', "incrby")},
      {"decrby", 3, kWrite | Command::keeps_ttl, kOneKey, incrby, WriteKind::adds, change_event('$', "incrby")},
      {"delifeq", 3, kWrite | Command::deletes, kOneKey, delifeq, WriteKind::consumes, event_per_key('g', "del")},
      {"get", 2, kRead, kOneKey, get},
      {"getdel", 2, kWrite, kOneKey, getdel, WriteKind::consumes, event_per_key('g', "del")},
      {"getex", -2, kWrite, kOneKey, getex, WriteKind::neutral, custom_events(getex_events)},
      {"getrange", 4, kRead, kOneKey, getrange},
      {"getset", 3, kWrite, kOneKey, getset, WriteKind::adds, change_event('$', "set")},
      {"incr", 2, kWrite | Command::keeps_ttl, kOneKey, incrby, WriteKind::adds, change_event('$', "incrby")},
      {"incrby", 3, kWrite | Command::keeps_ttl, kOneKey, incrby, WriteKind::adds, change_event('$', "incrby")},
      {"incrbyfloat", 3, kWrite, kOneKey, incrbyfloat, WriteKind::adds, change_event('$', "incrbyfloat")},
      {"mget", -2, kRead, kAllKeys, mget},
      {"mset", -3, kWrite | Command::blind | Command::overwrites, kPairKeys, mset, WriteKind::adds,
       event_per_key('$', "set")},
      {"msetnx", -3, kWrite | Command::metadata, kPairKeys, msetnx, WriteKind::adds, event_per_key('$', "set")},
      {"psetex", 4, kWrite | Command::blind | Command::overwrites, kOneKey, setex, WriteKind::adds_with_ttl,
       custom_events(setex_events)},
      {"set", -3, kWrite | Command::blind | Command::overwrites, kOneKey, set, set_kind, custom_events(set_events),
       is_plain_set},
      {"setex", 4, kWrite | Command::blind | Command::overwrites, kOneKey, setex, WriteKind::adds_with_ttl,
       custom_events(setex_events)},
      {"setnx", 3, kWrite | Command::metadata, kOneKey, msetnx, WriteKind::adds, change_event('$', "set")},
      {"setrange", 4, kWrite, kOneKey, setrange, WriteKind::adds, change_event('$', "setrange")},
      {"strlen", 2, kRead, kOneKey, string_length},
      {"substr", 4, kRead, kOneKey, getrange},
  };
}

}  // namespace cantle::respgate
