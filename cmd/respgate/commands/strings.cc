// Strings and counters.
#include <cmath>
#include <limits>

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

bool is_expiry_unit(std::string_view word) { return word == "ex" || word == "px" || word == "exat" || word == "pxat"; }
bool is_comparison(std::string_view arg) { return is_word(arg, "ifeq") || is_word(arg, "ifne"); }

// The options of SET, MSETEX and GETEX.
struct SetOptions {
  std::string condition{};  // nx, xx, ifeq or ifne
  std::string ttl{};        // a unit, keepttl or persist
  const std::string *time = nullptr, *expected = nullptr;
  bool get = false;

  bool ignores_old_value() const { return condition.empty() && !get && ttl != "keepttl"; }
};

base::Result<SetOptions> set_options(const Args& args, size_t first) {
  const bool is_set = is_word(args[0], "set"), is_getex = is_word(args[0], "getex");
  SetOptions options;
  for (size_t i = first; i < args.size(); ++i) {
    const auto word = lower(args[i]);
    const auto choose = [&](std::string& choice) {
      if (choice.empty()) choice = word;
      return choice == word;
    };
    const bool timed = is_expiry_unit(word) && i + 1 < args.size();
    if (timed) options.time = &args[++i];
    if (is_set && word == "get")
      options.get = true;
    else if (is_set && is_comparison(word) && i + 1 < args.size() && options.expected == nullptr &&
             choose(options.condition))
      options.expected = &args[++i];
    else if (!(!is_getex && (word == "nx" || word == "xx") && choose(options.condition)) &&
             !((timed || word == (is_getex ? "persist" : "keepttl")) && choose(options.ttl)))
      return syntax_error();
  }
  return options;
}

base::Result<Expiry> expiry_of(const Call& call, const SetOptions& options) {
  return options.time != nullptr ? expiry_arg(call, options.ttl, *options.time) : Expiry();
}

// Replaces the value and keeps the expiry time.
void update_string(View& view, const std::string& key, std::string value) {
  auto* entry = view.entry(key);
  if (entry == nullptr) return view.put(key, std::move(value));
  entry->value = std::move(value);
  view.changed(key);
}

Outcome get(const Call& call) {
  TRY_ASSIGN(const auto value, StringValue::find(call.view, call.key()));
  return value.reply();
}

base::Result<bool> has_value(const Call& call, const std::string& expected) {
  TRY_ASSIGN(const auto value, StringValue::find(call.view, call.key()));
  return value.present() && value.size() == expected.size() && value.read(0, expected.size()) == expected;
}

base::Result<bool> may_set(const Call& call, const std::string& key, const SetOptions& options) {
  if (options.expected == nullptr)
    return options.condition.empty() || (options.condition == "xx") == call.view.exists(key);
  TRY_ASSIGN(const bool equal, has_value(call, *options.expected));
  return equal == (options.condition == "ifeq");
}

// Sets the key at position `at` to the argument after it.
void set_pair(const Call& call, size_t at, const SetOptions& options, Expiry expiry) {
  if (options.ttl == "keepttl")
    update_string(call.view, call.args[at], call.args[at + 1]);
  else
    call.view.put(call.args[at], call.args[at + 1], expiry);
}

Outcome set(const Call& call) {
  TRY_ASSIGN(const auto options, set_options(call.args, 3));
  TRY_ASSIGN(const auto expiry, expiry_of(call, options));
  TRY_ASSIGN(auto reply, options.get ? get(call) : Reply::ok());
  TRY_ASSIGN(const bool allowed, may_set(call, call.key(), options));
  if (!allowed) return options.get ? std::move(reply) : Reply::null();
  set_pair(call, 1, options, expiry);
  return reply;
}

// MSETEX count key value... [option...]
std::vector<size_t> msetex_keys(const Args& args) {
  std::vector<size_t> positions;
  const auto count = parse_integer(args[1]).value_or(0);
  for (size_t i = 2; std::ssize(positions) < count && i + 1 < args.size(); i += 2) positions.push_back(i);
  return positions;
}

base::Result<SetOptions> msetex_options(const Args& args) {
  const auto count = parse_integer(args[1]).value_or(0);
  if (count < 1 || count > INT32_MAX) return refuse("invalid numkeys value or out of range");
  const auto first = static_cast<size_t>(2 + 2 * count);
  if (first > args.size()) return syntax_error();
  return set_options(args, first);
}

Outcome msetex(const Call& call) {
  TRY_ASSIGN(const auto options, msetex_options(call.args));
  TRY_ASSIGN(const auto expiry, expiry_of(call, options));
  const auto positions = msetex_keys(call.args);
  for (const auto at : positions) {
    TRY_ASSIGN(const bool allowed, may_set(call, call.args[at], options));
    if (!allowed) return Reply::integer(0);
  }
  for (const auto at : positions) set_pair(call, at, options, expiry);
  return Reply::integer(1);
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

// DELEX key [IFEQ value | IFNE value]
Outcome delex(const Call& call) {
  const bool conditional = call.args.size() > 2;
  if (conditional && call.args.size() != 4) return arity_error("delex");
  if (conditional && !is_comparison(call.args[2])) return syntax_error();
  if (!call.view.exists(call.key())) return Reply::integer(0);
  if (conditional) {
    TRY_ASSIGN(const bool equal, has_value(call, call.args[3]));
    if (equal != is_word(call.args[2], "ifeq")) return Reply::integer(0);
  }
  call.view.erase(call.key());
  return Reply::integer(1);
}

Outcome getex(const Call& call) {
  TRY_ASSIGN(const auto options, set_options(call.args, 2));
  TRY_ASSIGN(auto reply, get(call));
  auto* entry = call.view.entry(call.key());
  if (entry == nullptr || options.ttl.empty()) return reply;
  TRY_ASSIGN(const auto expiry, expiry_of(call, options));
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
  update_string(call.view, call.key(), std::to_string(sum));
  return Reply::integer(sum);
}

Outcome incrbyfloat(const Call& call) {
  TRY_ASSIGN(const auto text, counter_text(call));
  const auto old = parse_long_double(text), by = parse_long_double(call.args[2]);
  if (!old || !by) return refuse("value is not a valid float");
  TRY_ASSIGN(const auto sum, checked_float_sum(*old, *by));
  update_string(call.view, call.key(), sum);
  return Reply::bulk(sum);
}

struct IncrexOptions {
  std::string type{};  // byint, byfloat or empty
  std::string ttl{};   // a unit, persist or empty
  const std::string *by = nullptr, *lower_bound = nullptr, *upper_bound = nullptr, *time = nullptr;
  bool saturate = false;
  bool keep_ttl = false;  // ENX: sets a TTL only if the key has none
};

base::Result<IncrexOptions> increx_options(const Args& args) {
  IncrexOptions options;
  for (size_t i = 2; i < args.size(); ++i) {
    const auto word = lower(args[i]);
    const auto take_value = [&](const std::string*& value) {
      const bool valid = value == nullptr && i + 1 < args.size();
      if (valid) value = &args[++i];
      return valid;
    };
    bool valid = false;
    if (word == "byint" || word == "byfloat") {
      valid = take_value(options.by);
      options.type = word;
    } else if (word == "lbound" || word == "ubound") {
      valid = take_value(word == "lbound" ? options.lower_bound : options.upper_bound);
    } else if (word == "saturate" || word == "enx") {
      valid = !std::exchange(word == "enx" ? options.keep_ttl : options.saturate, true);
    } else if (word == "persist" || is_expiry_unit(word)) {
      valid = options.ttl.empty() && (word == "persist" || take_value(options.time));
      options.ttl = word;
    }
    if (!valid || (options.keep_ttl && options.ttl == "persist")) return syntax_error();
  }
  return options;
}

// The two kinds of numbers of INCREX. add() returns false if the sum is out of range.
struct Integers {
  using Number = int64_t;
  static constexpr const char* kInvalid = " is not an integer or out of range";
  static constexpr const char* kOverflow = "applied increment would overflow";
  static std::optional<Number> parse(const std::string& text) { return parse_integer(text); }
  static bool add(Number a, Number b, Number& sum) { return !__builtin_add_overflow(a, b, &sum); }
  static bool subtract(Number a, Number b, Number& rest) { return !__builtin_sub_overflow(a, b, &rest); }
  static std::string text(Number number) { return std::to_string(number); }
  static Reply reply(Number number) { return Reply::integer(number); }
};

struct Floats {
  using Number = long double;
  static constexpr const char* kInvalid = " is not a valid float";
  static constexpr const char* kOverflow = "applied increment would be Infinity";
  static std::optional<Number> parse(const std::string& text) { return parse_long_double(text); }
  static bool add(Number a, Number b, Number& sum) {
    sum = a + b;
    return std::isfinite(sum);
  }
  static bool subtract(Number a, Number b, Number& rest) { return add(a, -b, rest); }
  static std::string text(Number number) { return format_long_double(number); }
  static Reply reply(Number number) { return {.kind = Reply::Kind::real, .text = text(number)}; }
};

void store_counter(const Call& call, const IncrexOptions& options, Expiry expiry, std::string text) {
  const auto old = call.view.expiry_of(call.key());
  const bool has_ttl = old && old->at_ms != 0;
  if (options.time != nullptr ? options.keep_ttl && has_ttl : options.ttl != "persist" || !has_ttl)
    return update_string(call.view, call.key(), std::move(text));
  if (!call.view.workspace.has_passed(call.key(), expiry)) {
    call.view.put(call.key(), std::move(text), expiry);
    call.view.add_event('g', options.time != nullptr ? "expire" : "persist", call.key());
  } else if (old) {
    call.view.erase(call.key());
  }
}

// Replies with the new value and the increment that was applied. Without SATURATE, a result outside the bounds changes
// nothing, not even the TTL.
template <class Kind>
Outcome increment_within_bounds(const Call& call, const IncrexOptions& options) {
  using Number = Kind::Number;
  const auto number = [](const char* name, const std::string* arg, Number absent) -> base::Result<Number> {
    if (const auto parsed = arg != nullptr ? Kind::parse(*arg) : absent) return *parsed;
    return refuse(name + std::string(Kind::kInvalid));
  };
  TRY_ASSIGN(const auto by, number("Increment", options.by, 1));
  if (std::isinf(by)) return refuse("BYFLOAT increment cannot be Infinity");
  TRY_ASSIGN(const auto lowest, number("LBOUND", options.lower_bound, std::numeric_limits<Number>::lowest()));
  TRY_ASSIGN(const auto highest, number("UBOUND", options.upper_bound, std::numeric_limits<Number>::max()));
  if (lowest > highest) return refuse("LBOUND can't be greater than UBOUND");
  if (options.keep_ttl && options.time == nullptr) return refuse("ENX flag requires an expiration");
  TRY_ASSIGN(const auto expiry, options.time != nullptr ? expiry_arg(call, options.ttl, *options.time) : Expiry());
  TRY_ASSIGN(const auto text, counter_text(call));
  TRY_ASSIGN(const auto old, number("value", &text, 0));
  if (std::isinf(old)) return refuse("value cannot be Infinity");
  Number value = 0, applied = 0;
  const bool in_range = Kind::add(old, by, value);
  if (!in_range || value < lowest || value > highest) {
    if (!options.saturate) return Reply::array({Kind::reply(old), Kind::reply(0)});
    value = (in_range ? value > highest : by >= 0) ? highest : lowest;
  }
  if (!Kind::subtract(value, old, applied)) return refuse(Kind::kOverflow);
  store_counter(call, options, expiry, Kind::text(value));
  return Reply::array({Kind::reply(value), Kind::reply(applied)});
}

Outcome increx(const Call& call) {
  TRY_ASSIGN(const auto options, increx_options(call.args));
  return options.type == "byfloat" ? increment_within_bounds<Floats>(call, options)
                                   : increment_within_bounds<Integers>(call, options);
}

bool has_set_option(const Args& args, std::initializer_list<std::string_view> options) {
  for (size_t i = 3; i < args.size(); ++i) {
    for (const auto option : options)
      if (is_word(args[i], option)) return true;
    if (is_comparison(args[i])) ++i;  // its value may look like an option
  }
  return false;
}

bool is_plain_set(const Args& args) { return !has_set_option(args, {"nx", "xx", "ifeq", "ifne", "get", "keepttl"}); }
bool set_has_ttl(const Args& args) { return has_set_option(args, {"ex", "px", "exat", "pxat"}); }

WriteKind set_kind(const Call& call) {
  if (!set_has_ttl(call.args)) return WriteKind::adds;
  return has_set_option(call.args, {"nx", "ifeq"}) ? WriteKind::locks : WriteKind::adds_with_ttl;
}

bool is_plain_msetex(const Args& args) { return msetex_options(args).value_or(SetOptions()).ignores_old_value(); }

WriteKind msetex_kind(const Call& call) {
  const auto options = msetex_options(call.args).value_or(SetOptions());
  if (options.time == nullptr) return WriteKind::adds;
  return options.condition == "nx" ? WriteKind::locks : WriteKind::adds_with_ttl;
}

WriteKind increx_kind(const Call& call) {
  return increx_options(call.args).value_or(IncrexOptions()).time != nullptr ? WriteKind::adds_with_ttl
                                                                             : WriteKind::adds;
}

void setex_events(EventList& list) {
  for (const auto& key : list.written) {
    list.add('$', "set", key);
    list.add('g', "expire", key);
    if (!EventList::exists(key)) list.add('x', "expired", key);
  }
}

void msetex_events(EventList& list) {
  if (msetex_options(list.call.args).value_or(SetOptions()).time != nullptr) return setex_events(list);
  for (const auto& key : list.written) list.add('$', "set", key);
}

void increx_events(EventList& list) {
  const bool by_float = increx_options(list.call.args).value_or(IncrexOptions()).type == "byfloat";
  list.add_result('$', by_float ? "incrbyfloat" : "incrby", list.written.back());
}

void set_events(EventList& list) {
  set_has_ttl(list.call.args) ? setex_events(list) : list.add_change('$', "set", list.written.back());
}

void getex_events(EventList& list) {
  list.add_result('g', is_word(list.call.args.back(), "persist") ? "persist" : "expire", list.written.front());
}

}  // namespace

Commands string_commands() {
  constexpr Command::Keys kPairKeys{1, -1, 2}, kCountedPairKeys{.find = msetex_keys};
  return {
      {"append", 3, kWrite | Command::keeps_ttl, kOneKey, append, WriteKind::adds, change_event('$', "append")},
      {"decr", 2, kWrite | Command::keeps_ttl, kOneKey, incrby, WriteKind::adds, change_event('$', "incrby")},
      {"decrby", 3, kWrite | Command::keeps_ttl, kOneKey, incrby, WriteKind::adds, change_event('$', "incrby")},
      {"delex", -2, kWrite | Command::deletes, kOneKey, delex, WriteKind::consumes, event_per_key('g', "del")},
      {"delifeq", 3, kWrite | Command::deletes, kOneKey, delifeq, WriteKind::consumes, event_per_key('g', "del")},
      {"get", 2, kRead, kOneKey, get},
      {"getdel", 2, kWrite, kOneKey, getdel, WriteKind::consumes, event_per_key('g', "del")},
      {"getex", -2, kWrite, kOneKey, getex, WriteKind::neutral, custom_events(getex_events)},
      {"getrange", 4, kRead, kOneKey, getrange},
      {"getset", 3, kWrite, kOneKey, getset, WriteKind::adds, change_event('$', "set")},
      {"incr", 2, kWrite | Command::keeps_ttl, kOneKey, incrby, WriteKind::adds, change_event('$', "incrby")},
      {"incrby", 3, kWrite | Command::keeps_ttl, kOneKey, incrby, WriteKind::adds, change_event('$', "incrby")},
      {"incrbyfloat", 3, kWrite, kOneKey, incrbyfloat, WriteKind::adds, change_event('$', "incrbyfloat")},
      {"increx", -2, kWrite, kOneKey, increx, increx_kind, custom_events(increx_events)},
      {"mget", -2, kRead, kAllKeys, mget},
      {"mset", -3, kWrite | Command::blind | Command::overwrites, kPairKeys, mset, WriteKind::adds,
       event_per_key('$', "set")},
      {"msetex", -4, kWrite | Command::blind | Command::overwrites, kCountedPairKeys, msetex, msetex_kind,
       custom_events(msetex_events), is_plain_msetex},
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
