// Hashes.
#include <cmath>

#include "cmd/respgate/commands/collections.h"

namespace cantle::respgate {

namespace {

const std::string* field_of(const Hash& hash, const std::string& name) {
  const auto found = hash.find(name);
  return found == hash.end() ? nullptr : &found->second;
}

Outcome hset(const Call& call) {
  if (call.args.size() % 2 != 0) return arity_error(call.command.name);
  TRY_ASSIGN(auto* hash, call.view.open<Hash>(call.key()));
  const size_t before = hash->size();
  for (size_t i = 2; i < call.args.size(); i += 2) (*hash)[call.args[i]] = call.args[i + 1];
  call.view.changed(call.key());
  return call.command.name == "hmset" ? Reply::ok() : Reply::integer(hash->size() - before);
}

Outcome hsetnx(const Call& call) {
  TRY_ASSIGN(auto* hash, call.view.open<Hash>(call.key()));
  return changed_count(call, hash->emplace(call.args[2], call.args[3]).second ? 1 : 0);
}

Outcome hget(const Call& call) {
  TRY_ASSIGN(const auto* hash, call.view.open<Hash>(call.key()));
  return Reply::bulk_or_null(field_of(*hash, call.args[2]));
}

Outcome hmget(const Call& call) {
  TRY_ASSIGN(const auto* hash, call.view.open<Hash>(call.key()));
  auto out = Reply::array();
  for (const auto& name : std::span(call.args).subspan(2))
    if (!out.add(Reply::bulk_or_null(field_of(*hash, name)))) break;
  return out;
}

Outcome hstrlen(const Call& call) {
  TRY_ASSIGN(const auto value, hget(call));
  return Reply::integer(value.text.size());
}

template <bool kNames, bool kValues>
Outcome hgetall(const Call& call) {
  TRY_ASSIGN(const auto* hash, call.view.open<Hash>(call.key()));
  auto out = kNames && kValues ? Reply::map() : Reply::array();
  for (const auto& [name, value] : *hash) {
    if (kNames) out.add(Reply::bulk(name));
    if (kValues) out.add(Reply::bulk(value));
  }
  return out;
}

Outcome hincrby(const Call& call) {
  TRY_ASSIGN(const auto by, integer_arg(call.args[3]));
  TRY_ASSIGN(auto* hash, call.view.open<Hash>(call.key()));
  const auto* value = field_of(*hash, call.args[2]);
  TRY_ASSIGN(const auto old, value != nullptr ? integer_arg(*value, INT64_MIN, "hash value is not an integer") : 0);
  TRY_ASSIGN(const auto sum, checked_sum(old, by));
  (*hash)[call.args[2]] = std::to_string(sum);
  call.view.changed(call.key());
  return Reply::integer(sum);
}

Outcome hincrbyfloat(const Call& call) {
  const auto by = parse_long_double(call.args[3]);
  if (!by) return refuse("value is not a valid float");
  if (std::isinf(*by)) return refuse("value is NaN or Infinity");
  TRY_ASSIGN(auto* hash, call.view.open<Hash>(call.key()));
  const auto* value = field_of(*hash, call.args[2]);
  const auto old = parse_long_double(value != nullptr ? *value : "0");
  if (!old) return refuse("hash value is not a float");
  TRY_ASSIGN(const auto sum, checked_float_sum(*old, *by));
  (*hash)[call.args[2]] = sum;
  call.view.changed(call.key());
  return Reply::bulk(sum);
}

}  // namespace

Commands hash_commands() {
  return {
      {"hdel", -3, kWrite, kOneKey, &remove_members<Hash>},
      {"hexists", 3, kRead, kOneKey, &has_member<Hash>},
      {"hget", 3, kRead, kOneKey, hget},
      {"hgetall", 2, kRead, kOneKey, &hgetall<true, true>},
      {"hincrby", 4, kWrite, kOneKey, hincrby},
      {"hincrbyfloat", 4, kWrite, kOneKey, hincrbyfloat},
      {"hkeys", 2, kRead, kOneKey, &hgetall<true, false>},
      {"hlen", 2, kRead, kOneKey, &count_members<Hash>},
      {"hmget", -3, kRead, kOneKey, hmget},
      {"hmset", -4, kWrite, kOneKey, hset},
      {"hset", -4, kWrite, kOneKey, hset},
      {"hsetnx", 4, kWrite, kOneKey, hsetnx},
      {"hstrlen", 3, kRead, kOneKey, hstrlen},
      {"hvals", 2, kRead, kOneKey, &hgetall<false, true>},
  };
}

}  // namespace cantle::respgate
