// Strings, counters and bits.
#include <algorithm>
#include <bit>

#include "cmd/respgate/commands/arguments.h"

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
  std::string condition{};  // nx or xx
  std::string ttl{};        // a unit, keepttl or persist
  const std::string* time = nullptr;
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

base::Status check_string_length(size_t length) {
  if (length > model::kValueMax) return refuse("string exceeds maximum allowed size (1 MiB)");
  return base::ok();
}

Outcome get(const Call& call) {
  TRY_ASSIGN(const auto* value, call.view.find<std::string>(call.key()));
  return Reply::bulk_or_null(value);
}

Outcome set(const Call& call) {
  TRY_ASSIGN(const auto options, set_options(call.args, true));
  Expiry expiry;
  if (options.time != nullptr) {
    TRY_ASSIGN(expiry, expiry_arg(call, options.ttl, *options.time));
  }
  TRY_ASSIGN(auto reply, options.get ? get(call) : Reply::ok());
  if (!options.condition.empty() && (options.condition == "nx") != (call.view.entry(call.key()) == nullptr))
    return options.get ? reply : Reply::null();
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

Outcome getex(const Call& call) {
  TRY_ASSIGN(const auto options, set_options(call.args, false));
  TRY_ASSIGN(auto reply, get(call));
  const auto* entry = call.view.entry(call.key());
  if (entry != nullptr && options.time != nullptr) {
    TRY_ASSIGN(const auto expiry, expiry_arg(call, options.ttl, *options.time));
    call.view.put(call.key(), reply.text, expiry);
  } else if (entry != nullptr && options.ttl == "persist" && entry->expiry.at_ms != 0) {
    call.view.put(call.key(), reply.text);
  }
  return reply;
}

Outcome mget(const Call& call) {
  auto out = Reply::array();
  for (const auto& key : std::span(call.args).subspan(1))
    if (!out.add(Reply::bulk_or_null(call.view.find<std::string>(key).value_or(nullptr)))) break;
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
    if (call.view.entry(call.args[i]) != nullptr) return Reply::integer(0);
  TRY(mset(call));
  return Reply::integer(1);
}

base::Result<std::string> string_or_empty(const Call& call) {
  TRY_ASSIGN(const auto* value, call.view.find<std::string>(call.key()));
  return value != nullptr ? *value : std::string();
}

// The string to modify, created or extended with zero bytes to at least `length`.
base::Result<std::string*> extend_string(const Call& call, size_t length) {
  TRY(call.view.find<std::string>(call.key()));
  TRY(check_string_length(length));
  TRY_ASSIGN(auto* value, call.view.open<std::string>(call.key()));
  if (length > value->size()) {
    call.view.charge(length - value->size());
    value->resize(length);
  }
  call.view.changed(call.key());
  return value;
}

Outcome string_length(const Call& call) {
  TRY_ASSIGN(const auto* value, call.view.find<std::string>(call.key()));
  return Reply::integer(value != nullptr ? value->size() : 0);
}

Outcome overwrite(const Call& call, size_t offset, const std::string& bytes) {
  TRY_ASSIGN(auto* value, extend_string(call, offset + bytes.size()));
  return Reply::integer(value->replace(offset, bytes.size(), bytes).size());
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

// Unlike slice(), an end before the start of the string selects its first element.
Slice string_slice(int64_t start, int64_t stop, size_t size) {
  if (start < 0 && stop < 0 && start > stop) return {};
  return slice(start, std::max(stop, -static_cast<int64_t>(size)), size);
}

Outcome getrange(const Call& call) {
  TRY_ASSIGN(const auto start, integer_arg(call.args[2]));
  TRY_ASSIGN(const auto stop, integer_arg(call.args[3]));
  TRY_ASSIGN(const auto value, string_or_empty(call));
  const auto range = string_slice(start, stop, value.size());
  return Reply::bulk(value.substr(range.begin, range.end - range.begin));
}

// The servers' own incr is not used, because it accepts values such as "007" that Redis refuses.
Outcome incrby(const Call& call) {
  TRY_ASSIGN(auto by, call.args.size() > 2 ? integer_arg(call.args[2]) : 1);
  if (call.command.name.starts_with("decr") && __builtin_sub_overflow(0, by, &by))
    return refuse("decrement would overflow");
  TRY_ASSIGN(const auto* value, call.view.find<std::string>(call.key()));
  TRY_ASSIGN(const auto old, value != nullptr ? integer_arg(*value) : 0);
  TRY_ASSIGN(const auto sum, checked_sum(old, by));
  update_string(call, std::to_string(sum));
  return Reply::integer(sum);
}

Outcome incrbyfloat(const Call& call) {
  TRY_ASSIGN(const auto* value, call.view.find<std::string>(call.key()));
  const auto old = parse_long_double(value != nullptr ? *value : "0"), by = parse_long_double(call.args[2]);
  if (!old || !by) return refuse("value is not a valid float");
  TRY_ASSIGN(const auto sum, checked_float_sum(*old, *by));
  update_string(call, sum);
  return Reply::bulk(sum);
}

base::Result<int64_t> bit_offset_arg(const std::string& arg) {
  const auto offset = parse_integer(arg);
  if (!offset || *offset < 0 || *offset > UINT32_MAX) return refuse("bit offset is not an integer or out of range");
  return *offset;
}

int bit_mask(size_t offset) { return 0x80 >> (offset % 8); }
bool bit_at(const std::string& value, size_t offset) {
  return offset / 8 < value.size() && (value[offset / 8] & bit_mask(offset)) != 0;
}

Outcome getbit(const Call& call) {
  TRY_ASSIGN(const auto offset, bit_offset_arg(call.args[2]));
  TRY_ASSIGN(const auto* value, call.view.find<std::string>(call.key()));
  return Reply::integer(value != nullptr && bit_at(*value, offset));
}

Outcome setbit(const Call& call) {
  TRY_ASSIGN(const auto offset, bit_offset_arg(call.args[2]));
  if (call.args[3] != "0" && call.args[3] != "1") return refuse("bit is not an integer or out of range");
  TRY_ASSIGN(auto* value, extend_string(call, offset / 8 + 1));
  const bool old = bit_at(*value, offset);
  char& byte = (*value)[offset / 8];
  if (old != (call.args[3] == "1")) byte = static_cast<char>(byte ^ bit_mask(offset));
  return Reply::integer(old);
}

Outcome bitcount(const Call& call) {
  const auto& args = call.args;
  TRY_ASSIGN(const auto* value, call.view.find<std::string>(call.key()));
  if (value == nullptr) return Reply::integer(0);
  if (args.size() == 3 || args.size() > 5) return syntax_error();
  TRY_ASSIGN(const auto start, args.size() > 2 ? integer_arg(args[2]) : 0);
  TRY_ASSIGN(const auto stop, args.size() > 2 ? integer_arg(args[3]) : -1);
  if (start < 0 && stop < 0 && start > stop) return Reply::integer(0);
  const bool bits = args.size() == 5 && is_word(args[4], "bit");
  if (args.size() == 5 && !bits && !is_word(args[4], "byte")) return syntax_error();
  const auto range = string_slice(start, stop, value->size() * (bits ? 8 : 1));
  int64_t count = 0;
  for (size_t i = range.begin; i < range.end; ++i)
    count += bits ? int{bit_at(*value, i)} : std::popcount(static_cast<unsigned char>((*value)[i]));
  return Reply::integer(count);
}

}  // namespace

Commands string_commands() {
  return {
      {"append", 3, kWrite, kOneKey, append},
      {"bitcount", -2, kRead, kOneKey, bitcount},
      {"decr", 2, kWrite, kOneKey, incrby},
      {"decrby", 3, kWrite, kOneKey, incrby},
      {"get", 2, kRead, kOneKey, get},
      {"getbit", 3, kRead, kOneKey, getbit},
      {"getdel", 2, kWrite, kOneKey, getdel},
      {"getex", -2, kWrite, kOneKey, getex},
      {"getrange", 4, kRead, kOneKey, getrange},
      {"getset", 3, kWrite, kOneKey, getset},
      {"incr", 2, kWrite, kOneKey, incrby},
      {"incrby", 3, kWrite, kOneKey, incrby},
      {"incrbyfloat", 3, kWrite, kOneKey, incrbyfloat},
      {"mget", -2, kRead, kAllKeys, mget},
      {"mset", -3, kWrite, {1, -1, 2}, mset},
      {"msetnx", -3, kWrite, {1, -1, 2}, msetnx},
      {"psetex", 4, kWrite, kOneKey, setex},
      {"set", -3, kWrite, kOneKey, set},
      {"setbit", 4, kWrite, kOneKey, setbit},
      {"setex", 4, kWrite, kOneKey, setex},
      {"setnx", 3, kWrite, kOneKey, msetnx},
      {"setrange", 4, kWrite, kOneKey, setrange},
      {"strlen", 2, kRead, kOneKey, string_length},
      {"substr", 4, kRead, kOneKey, getrange},
  };
}

}  // namespace cantle::respgate
