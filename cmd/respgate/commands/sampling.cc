// Random members and scans of hashes, sets and sorted sets.
#include <algorithm>

#include "cmd/respgate/commands/collections.h"

namespace cantle::respgate {

namespace {

const std::string& name_of(const std::string& member) { return member; }
template <class T>
const std::string& name_of(const std::pair<const std::string, T>& member) {
  return member.first;
}
Reply detail_of(const Hash::value_type& field) { return Reply::bulk(field.second); }
Reply detail_of(const SortedSet::value_type& member) { return Reply::real(member.second); }

// `count` different members, or if it is negative, that many with repetition.
template <class T>
Reply sample(const Call& call, const T& collection, int64_t count, [[maybe_unused]] bool with_details) {
  std::vector<const typename T::value_type*> pool;
  pool.reserve(collection.size());
  for (const auto& member : collection) pool.push_back(&member);
  auto out = Reply::array();
  for (auto left = std::abs(count); left > 0 && !pool.empty() && !out.oversized(); --left) {
    std::swap(pool[call.view.random.below(pool.size())], pool.back());
    const auto& member = *pool.back();
    if (count > 0) pool.pop_back();
    if constexpr (!std::is_same_v<T, Set>)
      if (with_details) out.add_pair(Reply::bulk(member.first), detail_of(member), call.resp3);
    if (!with_details) out.add(Reply::bulk(name_of(member)));
  }
  return out;
}

Reply first_or_null(const Reply& array) { return array.items.empty() ? Reply::null() : array.items[0]; }

template <class T>
Outcome random_member(const Call& call) {
  const auto& args = call.args;
  constexpr bool kIsSet = std::is_same_v<T, Set>;
  if (kIsSet && args.size() > 3) return syntax_error();
  TRY_ASSIGN(const auto count, args.size() > 2 ? negatable_arg(args[2]) : 1);
  const bool with_details = args.size() == 4 && is_word(args[3], std::is_same_v<T, Hash> ? "withvalues" : "withscores");
  if (args.size() > 3 && !with_details) return syntax_error();
  if (with_details && std::abs(count) > INT64_MAX / 2) return refuse("value is out of range");
  TRY_ASSIGN(const auto* collection, call.view.open<T>(call.key()));
  auto out = sample(call, *collection, count, with_details);
  return args.size() > 2 ? std::move(out) : first_or_null(out);
}

Outcome spop(const Call& call) {
  if (call.args.size() > 3) return syntax_error();
  TRY_ASSIGN(const auto count, call.args.size() > 2 ? count_arg(call.args[2]) : 1);
  TRY_ASSIGN(auto* members, call.view.open<Set>(call.key()));
  auto out = sample(call, *members, count, false);
  out.kind = Reply::Kind::set;
  for (const auto& popped : out.items) members->erase(popped.text);
  if (!out.items.empty()) call.view.changed(call.key());
  return call.args.size() > 2 ? std::move(out) : first_or_null(out);
}

// Returns the whole collection at once, as Redis does for small ones.
template <class T>
Outcome scan_members(const Call& call) {
  TRY(cursor_arg(call.args[2]));
  TRY_ASSIGN(const auto* collection, call.view.open<T>(call.key()));
  TRY_ASSIGN(const auto options, collection->empty() ? ScanOptions() : scan_options(call.args, 3));
  auto found = Reply::array();
  for (const auto& member : *collection) {
    if (!glob_matches(options.pattern, name_of(member))) continue;
    found.add(Reply::bulk(name_of(member)));
    if constexpr (!std::is_same_v<T, Set>)
      if (!options.names_only) found.add(Reply::bulk(detail_of(member).text));
  }
  return Reply::array({Reply::bulk("0"), std::move(found)});
}

}  // namespace

Commands sampling_commands() {
  return {
      {"hrandfield", -2, kRead, kOneKey, &random_member<Hash>},
      {"hscan", -3, kRead, kOneKey, &scan_members<Hash>},
      {"spop", -2, kWrite, kOneKey, spop},
      {"srandmember", -2, kRead, kOneKey, &random_member<Set>},
      {"sscan", -3, kRead, kOneKey, &scan_members<Set>},
      {"zrandmember", -2, kRead, kOneKey, &random_member<SortedSet>},
      {"zscan", -3, kRead, kOneKey, &scan_members<SortedSet>},
  };
}

}  // namespace cantle::respgate
