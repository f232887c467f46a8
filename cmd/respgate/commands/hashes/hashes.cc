// Hashes.
#include <cmath>

#include "cmd/respgate/commands/collections.h"

namespace cantle::respgate {

namespace {

Reply field_value(const Hash& hash, const std::string& name) { return optional_bulk(hash.get(name)); }
Reply field_length(const Hash& hash, const std::string& name) {
  return Reply::integer(hash.get(name).value_or("").size());
}

Outcome hset(const Call& call) {
  if (call.args.size() % 2 != 0) return arity_error(call.command.name);
  TRY_ASSIGN(auto* hash, call.view.open<Hash>(call.key()));
  const size_t before = hash->size();
  const auto pairs = std::span(call.args).subspan(2);
  Budget budget(call.view);
  for (size_t i = 0; i < pairs.size(); i += 2) {
    budget.step();
    hash->prefetch(batch_at(pairs, i), 2);
    hash->set(pairs[i], pairs[i + 1]);
  }
  call.view.changed(call.key());
  return call.command.name == "hmset" ? Reply::ok() : Reply::integer(hash->size() - before);
}

Outcome hsetnx(const Call& call) {
  TRY_ASSIGN(const auto* hash, call.view.open<Hash>(call.key()));
  return hash->contains(call.args[2]) ? Reply::integer(0) : hset(call);
}

// HGETALL and HKEYS.
template <bool kValues>
Outcome hgetall(const Call& call) {
  TRY_ASSIGN(const auto* hash, call.view.open<Hash>(call.key()));
  constexpr size_t kStride = kValues ? 2 : 1;
  auto out = array_for(hash->size() * kStride, kValues ? Reply::Kind::map : Reply::Kind::array);
  hash->for_each([&](std::string_view name, std::string_view value) {
    return out.add(bulk_of(name)) && (!kValues || out.add(bulk_of(value)));
  });
  sort_items(call.view, out, kStride);
  return out;
}

// The order is that of HKEYS, so the names are needed too.
Outcome hvals(const Call& call) {
  TRY_ASSIGN(auto fields, hgetall<true>(call));
  if (fields.oversized()) return fields;
  auto out = array_for(fields.items.size() / 2);
  for (size_t i = 1; i < fields.items.size(); i += 2) out.add(std::move(fields.items[i]));
  return out;
}

Outcome hincrby(const Call& call) {
  TRY_ASSIGN(const auto by, integer_arg(call.args[3]));
  TRY_ASSIGN(auto* hash, call.view.open<Hash>(call.key()));
  const auto value = hash->get(call.args[2]).value_or("0");
  TRY_ASSIGN(const auto old, integer_arg(value, INT64_MIN, "hash value is not an integer"));
  TRY_ASSIGN(const auto sum, checked_sum(old, by));
  hash->update(call.args[2], std::to_string(sum));
  call.view.changed(call.key());
  return Reply::integer(sum);
}

Outcome hincrbyfloat(const Call& call) {
  const auto by = parse_long_double(call.args[3]);
  if (!by) return refuse("value is not a valid float");
  if (std::isinf(*by)) return refuse("value is NaN or Infinity");
  TRY_ASSIGN(auto* hash, call.view.open<Hash>(call.key()));
  const auto value = hash->get(call.args[2]).value_or("0");
  const auto old = parse_long_double(value);
  if (!old) return refuse("hash value is not a float");
  TRY_ASSIGN(const auto sum, checked_float_sum(*old, *by));
  hash->update(call.args[2], sum);
  call.view.changed(call.key());
  return Reply::bulk(sum);
}

}  // namespace

Commands hash_commands() {
  return {
      {"hdel", -3, kWrite | Command::keeps_ttl | Command::member, kOneKey, &remove_members<Hash>, WriteKind::consumes,
       change_event('h', "hdel")},
      {"hexists", 3, kRead | Command::member, kOneKey, &look_up_member<Hash, membership<Hash>>},
      {"hget", 3, kRead | Command::member, kOneKey, &look_up_member<Hash, field_value>},
      {"hgetall", 2, kRead, kOneKey, &hgetall<true>},
      {"hincrby", 4, kWrite | Command::keeps_ttl | Command::member, kOneKey, hincrby, WriteKind::adds,
       change_event('h', "hincrby")},
      {"hincrbyfloat", 4, kWrite | Command::member, kOneKey, hincrbyfloat, WriteKind::adds,
       change_event('h', "hincrbyfloat")},
      {"hkeys", 2, kRead, kOneKey, &hgetall<false>},
      {"hlen", 2, kRead, kOneKey, &count_members<Hash>},
      {"hmget", -3, kRead | Command::member, kOneKey, &look_up_members<Hash, field_value>},
      {"hmset", -4, kWrite | Command::keeps_ttl | Command::member, kOneKey, hset, WriteKind::adds,
       change_event('h', "hset")},
      {"hset", -4, kWrite | Command::keeps_ttl | Command::member, kOneKey, hset, WriteKind::adds_fields,
       change_event('h', "hset")},
      {"hsetnx", 4, kWrite | Command::member, kOneKey, hsetnx, WriteKind::adds, change_event('h', "hset")},
      {"hstrlen", 3, kRead | Command::member, kOneKey, &look_up_member<Hash, field_length>},
      {"hvals", 2, kRead, kOneKey, hvals},
  };
}

}  // namespace cantle::respgate
