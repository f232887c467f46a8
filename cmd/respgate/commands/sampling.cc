// Random members and scans of hashes, sets and sorted sets.
#include <algorithm>
#include <vector>

#include "cmd/respgate/commands/collections.h"
#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

namespace {

constexpr size_t kSampleBatch = 1024;  // members whose pages are read together

// The value of a field, the score of a member, or nothing in a set.
Reply detail_of() { return Reply::null(); }
Reply detail_of(std::string_view value) { return bulk_of(value); }
Reply detail_of(double score) { return Reply::real(score); }

// `count` uniformly random ranks below `size`, in ascending order.
std::vector<uint64_t> random_ranks(Budget& budget, base::Random& random, uint64_t size, uint64_t count, bool distinct) {
  std::vector<uint64_t> ranks;
  ranks.reserve(count);
  // For a large share of the members, one pass is faster than replacing duplicates.
  for (uint64_t rank = 0; distinct && count > size / 16 && ranks.size() < count; ++rank) {
    budget.step();
    if (random.below(size - rank) < count - ranks.size()) ranks.push_back(rank);
  }
  while (ranks.size() < count) {
    while (ranks.size() < count) ranks.push_back(random.below(size));
    std::sort(ranks.begin(), ranks.end(), [&](uint64_t a, uint64_t b) {
      budget.step();
      return a < b;
    });
    if (distinct) ranks.erase(std::unique(ranks.begin(), ranks.end()), ranks.end());
  }
  return ranks;
}

// `count` different members, or if it is negative, that many with repetition. They are read in order, then shuffled.
template <class T>
Reply sample(const Call& call, const T& collection, int64_t count, bool with_details) {
  if (collection.empty()) return Reply::array();
  const uint64_t wanted = count < 0 ? static_cast<uint64_t>(-count) : std::min<uint64_t>(count, collection.size());
  const size_t stride = with_details && !call.resp3 ? 2 : 1;
  auto out = array_for(wanted * stride);
  if (out.oversized()) return out;
  Budget budget(call.view);
  base::SeededRandom random(call.view.random.u64());
  auto ranks = random_ranks(budget, random, collection.size(), wanted, count > 0);
  if constexpr (std::is_same_v<T, Hash>) collection.skip_hidden(ranks);
  const auto add = [&](std::string_view name, auto... detail) {
    return with_details ? out.add_pair(bulk_of(name), detail_of(detail...), call.resp3) : out.add(bulk_of(name));
  };
  for (size_t i = 0; i < wanted; ++i) {
    budget.step();
    if (i % kSampleBatch == 0)
      collection.prefetch_ranks({ranks.data() + i, ranks.data() + std::min(i + kSampleBatch, wanted)});
    if (!collection.visit(ranks[i], ranks[i] + 1, Direction::forward, add)) return out;
  }
  for (size_t i = 1; i < wanted; ++i) {
    budget.step();
    const size_t other = random.below(i + 1);
    for (size_t j = 0; j < stride && other != i; ++j)
      std::swap(out.items[(i * stride) + j], out.items[(other * stride) + j]);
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
  if (out.oversized()) return out;
  Budget budget(call.view);
  for (const auto& popped : out.items) {
    budget.step();
    members->erase(popped.text);
  }
  if (!out.items.empty()) call.view.changed(call.key());
  return call.args.size() > 2 ? std::move(out) : first_or_null(out);
}

template <class T>
Outcome scan_members(const Call& call) {
  TRY_ASSIGN(const auto cursor, cursor_arg(call.args[2]));
  TRY_ASSIGN(const auto* collection, call.view.open<T>(call.key()));
  TRY_ASSIGN(const auto options, collection->empty() ? ScanOptions() : scan_options(call.args, 3));
  const bool with_details = !std::is_same_v<T, Set> && !options.names_only;
  Budget budget(call.view);
  auto found = Reply::array();
  const uint64_t next =
      collection->scan(cursor, static_cast<uint64_t>(options.count), [&](std::string_view name, auto... detail) {
        budget.step(name.size() * options.pattern.size());
        if (!glob_matches(options.pattern, name)) return true;
        return found.add(bulk_of(name)) && (!with_details || found.add(Reply::bulk(detail_of(detail...).text)));
      });
  sort_items(call.view, found, with_details ? 2 : 1);
  return array_of_two(Reply::bulk(std::to_string(next)), std::move(found));
}

}  // namespace

Commands sampling_commands() {
  return {
      {"hrandfield", -2, kRead, kOneKey, &random_member<Hash>},
      {"hscan", -3, kRead, kOneKey, &scan_members<Hash>},
      {"spop", -2, kWrite, kOneKey, spop, WriteKind::consumes, change_event('s', "spop")},
      {"srandmember", -2, kRead, kOneKey, &random_member<Set>},
      {"sscan", -3, kRead, kOneKey, &scan_members<Set>},
      {"zrandmember", -2, kRead, kOneKey, &random_member<SortedSet>},
      {"zscan", -3, kRead, kOneKey, &scan_members<SortedSet>},
  };
}

}  // namespace cantle::respgate
