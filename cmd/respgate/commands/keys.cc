// Commands for keys of any type, and expiry.
#include <algorithm>

#include "cmd/respgate/commands/arguments.h"

namespace cantle::respgate {

namespace {

Outcome del(const Call& call) {
  int64_t count = 0;
  for (const auto& key : std::span(call.args).subspan(1)) {
    if (call.view.entry(key) == nullptr) continue;
    call.view.erase(key);
    ++count;
  }
  return Reply::integer(count);
}

Outcome exists(const Call& call) {
  return Reply::integer(std::count_if(call.args.begin() + 1, call.args.end(),
                                      [&](const auto& key) { return call.view.entry(key) != nullptr; }));
}

Outcome type(const Call& call) {
  const auto* entry = call.view.entry(call.key());
  return Reply::status(entry != nullptr ? std::string(type_name(entry->value)) : "none");
}

// The server decides whether a stored expiry time has passed, so it bypasses the check in View::put().
void copy_entry(View& view, const Entry& source, const std::string& key) {
  view.put(key, source.value);
  view.entry(key)->expiry = source.expiry;
}

Outcome rename_key(const Call& call) {
  const bool only_new = call.command.name == "renamenx";
  const bool taken = only_new && call.view.entry(call.args[2]) != nullptr;
  const auto* source = call.view.entry(call.key());
  if (source == nullptr) return refuse("no such key");
  if (!taken && call.key() != call.args[2]) {
    copy_entry(call.view, *source, call.args[2]);
    call.view.erase(call.key());
  }
  return only_new ? Reply::integer(!taken) : Reply::ok();
}

Outcome copy_key(const Call& call) {
  bool replace = false;
  for (size_t i = 3; i < call.args.size(); ++i) {
    if (is_word(call.args[i], "replace")) {
      replace = true;
    } else if (is_word(call.args[i], "db") && i + 1 < call.args.size()) {
      TRY_ASSIGN(const auto db, integer_arg(call.args[++i]));
      if (db != 0) return refuse("DB index is out of range");
    } else {
      return syntax_error();
    }
  }
  if (call.key() == call.args[2]) return refuse("source and destination objects are the same");
  const bool taken = !replace && call.view.entry(call.args[2]) != nullptr;
  const auto* source = call.view.entry(call.key());
  if (source == nullptr || taken) return Reply::integer(0);
  copy_entry(call.view, *source, call.args[2]);
  return Reply::integer(1);
}

struct ExpireConditions {
  bool nx = false, xx = false, gt = false, lt = false;

  bool allow(int64_t old_ms, int64_t new_ms) const {
    return old_ms == 0 ? !xx && !gt : !nx && (!gt || new_ms > old_ms) && (!lt || new_ms < old_ms);
  }
};

base::Result<ExpireConditions> expire_conditions(const Args& args) {
  ExpireConditions c;
  for (const auto& arg : std::span(args).subspan(3)) {
    const auto word = lower(arg);
    bool* flag = word == "nx" ? &c.nx : word == "xx" ? &c.xx : word == "gt" ? &c.gt : word == "lt" ? &c.lt : nullptr;
    if (flag == nullptr) return refuse("Unsupported option " + arg.substr(0, 128));
    *flag = true;
  }
  if (c.nx && (c.xx || c.gt || c.lt)) return refuse("NX and XX, GT or LT options at the same time are not compatible");
  if (c.gt && c.lt) return refuse("GT and LT options at the same time are not compatible");
  return c;
}

Outcome expire(const Call& call) {
  const auto name = call.command.name;
  const bool relative = !name.ends_with("at");
  TRY_ASSIGN(const auto conditions, expire_conditions(call.args));
  TRY_ASSIGN(auto ms, integer_arg(call.args[2]));
  if (__builtin_mul_overflow(ms, name.starts_with('p') ? 1 : 1000, &ms) ||
      __builtin_add_overflow(ms, relative ? call.view.now_ms : 0, &ms))
    return refuse("invalid expire time in '" + std::string(name) + "' command");
  auto* entry = call.view.entry(call.key());
  if (entry == nullptr || !conditions.allow(entry->expiry.at_ms, ms)) return Reply::integer(0);
  entry->expiry = {ms, relative};
  call.view.changed(call.key());
  if (ms <= call.view.now_ms) call.view.erase(call.key());
  return Reply::integer(1);
}

Outcome ttl(const Call& call) {
  const auto name = call.command.name;
  const auto* entry = call.view.entry(call.key());
  if (entry == nullptr || entry->expiry.at_ms == 0) return Reply::integer(entry == nullptr ? -2 : -1);
  const auto ms = std::max<int64_t>(entry->expiry.at_ms - (name.ends_with("ttl") ? call.view.now_ms : 0), 0);
  return Reply::integer(name.starts_with('p') ? ms : (ms / 1000) + int{ms % 1000 >= 500});
}

Outcome persist(const Call& call) {
  auto* entry = call.view.entry(call.key());
  if (entry == nullptr || entry->expiry.at_ms == 0) return Reply::integer(0);
  entry->expiry = {};
  call.view.changed(call.key());
  return Reply::integer(1);
}

}  // namespace

Commands key_commands() {
  return {
      {"copy", -3, kWrite, kTwoKeys, copy_key},
      {"del", -2, kWrite, kAllKeys, del},
      {"exists", -2, kRead, kAllKeys, exists},
      {"expire", -3, kWrite, kOneKey, expire},
      {"expireat", -3, kWrite, kOneKey, expire},
      {"expiretime", 2, kRead, kOneKey, ttl},
      {"persist", 2, kWrite, kOneKey, persist},
      {"pexpire", -3, kWrite, kOneKey, expire},
      {"pexpireat", -3, kWrite, kOneKey, expire},
      {"pexpiretime", 2, kRead, kOneKey, ttl},
      {"pttl", 2, kRead, kOneKey, ttl},
      {"rename", 3, kWrite, kTwoKeys, rename_key},
      {"renamenx", 3, kWrite, kTwoKeys, rename_key},
      {"touch", -2, kRead, kAllKeys, exists},
      {"ttl", 2, kRead, kOneKey, ttl},
      {"type", 2, kRead, kOneKey, type},
      {"unlink", -2, kWrite, kAllKeys, del},
  };
}

}  // namespace cantle::respgate
