// Sorted sets: ranges by rank, by score and by name.
#include <algorithm>
#include <cmath>
#include <cstdlib>

#include "cmd/respgate/commands/collections.h"

namespace cantle::respgate {

namespace {

enum class By : uint8_t { unset, rank, score, lex };

// Compares a member with one end of a range: true if the member is on the inner side.
using Bound = std::function<bool(const Scored&)>;

base::Result<Bound> score_bound(const std::string& arg, bool is_min) {
  const bool open = arg.starts_with('(');
  char* end = nullptr;
  const double limit = std::strtod(arg.c_str() + int{open}, &end);
  if (*end != '\0' || std::isnan(limit)) return refuse("min or max is not a float");
  return [=](const Scored& s) { return s.score == limit ? !open : (s.score > limit) == is_min; };
}

base::Result<Bound> lex_bound(std::string_view arg, bool is_min) {
  if (arg == "-" || arg == "+") return [all = (arg == "-") == is_min](const Scored&) { return all; };
  if (!arg.starts_with('(') && !arg.starts_with('[')) return refuse("min or max not valid string range item");
  const bool open = arg[0] == '(';
  return
      [=, limit = arg.substr(1)](const Scored& s) { return s.member == limit ? !open : (s.member > limit) == is_min; };
}

struct RangeQuery {
  By by = By::unset;
  bool reverse = false, with_scores = false;
  int64_t offset = 0, limit = -1;
};

// The members of the key args[at] between args[at + 1] and args[at + 2].
base::Result<std::vector<Scored>> select_range(const Call& call, size_t at, const RangeQuery& query) {
  const bool by_rank = query.by == By::rank, swapped = query.reverse && !by_rank;
  const auto &low = call.args[at + (swapped ? 2 : 1)], &high = call.args[at + (swapped ? 1 : 2)];
  const auto bound = [&](const std::string& arg, bool is_min) -> base::Result<Bound> {
    if (by_rank) return [](const Scored&) { return true; };
    return query.by == By::score ? score_bound(arg, is_min) : lex_bound(arg, is_min);
  };
  TRY_ASSIGN(const auto start, by_rank ? integer_arg(low) : query.offset);
  TRY_ASSIGN(const auto stop, by_rank ? integer_arg(high) : -1);
  TRY_ASSIGN(const auto above_min, bound(low, true));
  TRY_ASSIGN(const auto below_max, bound(high, false));
  TRY_ASSIGN(const auto* members, call.view.open<SortedSet>(call.args[at]));

  auto order = by_score(*members);
  std::erase_if(order, [&](const Scored& s) { return !above_min(s) || !below_max(s); });
  if (query.reverse) std::reverse(order.begin(), order.end());
  auto range = start < 0 && !by_rank ? Slice() : slice(start, stop, order.size());
  if (query.limit >= 0) range.end = std::min(range.end, range.begin + query.limit);
  return std::vector(order.begin() + range.begin, order.begin() + range.end);
}

// ZRANGE and ZRANGESTORE (`by` is unset) take the kind and the direction as options.
base::Result<RangeQuery> range_options(const Args& args, size_t first, RangeQuery query, bool store) {
  const bool general = query.by == By::unset;
  for (size_t i = first; i < args.size(); ++i) {
    const auto word = lower(args[i]);
    if (word == "withscores" && !store) {
      query.with_scores = true;
    } else if (word == "limit" && i + 2 < args.size()) {
      TRY_ASSIGN(query.offset, integer_arg(args[++i]));
      TRY_ASSIGN(query.limit, integer_arg(args[++i]));
    } else if (word == "rev" && general && !query.reverse) {
      query.reverse = true;
    } else if ((word == "byscore" || word == "bylex") && query.by == By::unset) {
      query.by = word == "bylex" ? By::lex : By::score;
    } else {
      return syntax_error();
    }
  }
  if (query.by == By::unset) query.by = By::rank;
  if (query.limit != -1 && query.by == By::rank)
    return refuse("syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
  if (query.with_scores && query.by == By::lex)
    return refuse("syntax error, WITHSCORES not supported in combination with BYLEX");
  return query;
}

template <By kBy, bool kReverse = false>
Outcome zrange(const Call& call) {
  TRY_ASSIGN(const auto query, range_options(call.args, 4, {kBy, kReverse}, false));
  TRY_ASSIGN(const auto selected, select_range(call, 1, query));
  return scored_reply(selected, query.with_scores, call.resp3);
}

Outcome zrangestore(const Call& call) {
  TRY_ASSIGN(const auto query, range_options(call.args, 5, {}, true));
  TRY_ASSIGN(const auto selected, select_range(call, 2, query));
  SortedSet result;
  for (const auto& [score, member] : selected) result.emplace(member, score);
  return store_result(call, std::move(result));
}

template <By kBy>
Outcome zcount(const Call& call) {
  TRY_ASSIGN(const auto selected, select_range(call, 1, {kBy}));
  return Reply::integer(selected.size());
}

template <By kBy>
Outcome zremrange(const Call& call) {
  TRY_ASSIGN(const auto selected, select_range(call, 1, {kBy}));
  TRY_ASSIGN(auto* members, call.view.open<SortedSet>(call.key()));
  for (const auto& removed : selected) members->erase(std::string(removed.member));
  return changed_count(call, selected.size());
}

}  // namespace

Commands sorted_range_commands() {
  return {
      {"zcount", 4, kRead, kOneKey, &zcount<By::score>},
      {"zlexcount", 4, kRead, kOneKey, &zcount<By::lex>},
      {"zrange", -4, kRead, kOneKey, &zrange<By::unset>},
      {"zrangebylex", -4, kRead, kOneKey, &zrange<By::lex>},
      {"zrangebyscore", -4, kRead, kOneKey, &zrange<By::score>},
      {"zrangestore", -5, kWrite, kTwoKeys, zrangestore},
      {"zremrangebylex", 4, kWrite, kOneKey, &zremrange<By::lex>},
      {"zremrangebyrank", 4, kWrite, kOneKey, &zremrange<By::rank>},
      {"zremrangebyscore", 4, kWrite, kOneKey, &zremrange<By::score>},
      {"zrevrange", -4, kRead, kOneKey, &zrange<By::rank, true>},
      {"zrevrangebylex", -4, kRead, kOneKey, &zrange<By::lex, true>},
      {"zrevrangebyscore", -4, kRead, kOneKey, &zrange<By::score, true>},
  };
}

}  // namespace cantle::respgate
