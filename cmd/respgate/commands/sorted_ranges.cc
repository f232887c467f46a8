// Sorted sets: ranges by rank, by score and by name.
#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <functional>

#include "cmd/respgate/commands/collections.h"

namespace cantle::respgate {

namespace {

enum class By : uint8_t { unset, rank, score, lex };

// One end of a range: returns the number of members before it.
using Bound = std::function<uint64_t(const SortedSet&)>;

base::Result<Bound> score_bound(const std::string& arg, bool is_min) {
  const bool open = arg.starts_with('(');
  char* end = nullptr;
  const double limit = std::strtod(arg.c_str() + int{open}, &end);
  if (*end != '\0' || std::isnan(limit)) return refuse("min or max is not a float");
  return [=](const SortedSet& members) { return members.count_below(limit, open == is_min); };
}

base::Result<Bound> lex_bound(std::string_view arg, bool is_min) {
  if (arg == "-" || arg == "+")
    return [all = arg == "+"](const SortedSet& members) { return all ? members.size() : 0; };
  if (!arg.starts_with('(') && !arg.starts_with('[')) return refuse("min or max not valid string range item");
  return [=](const SortedSet& members) { return members.count_below_member(arg.substr(1), (arg[0] == '(') == is_min); };
}

struct RangeQuery {
  By by = By::unset;
  bool reverse = false, with_scores = false;
  int64_t offset = 0, limit = -1;
};

struct RankRange {
  SortedSet* members = nullptr;
  Slice ranks{};  // in ascending order, also for a reverse query
};

// The members of the key args[at] between args[at + 1] and args[at + 2].
base::Result<RankRange> select_range(const Call& call, size_t at, const RangeQuery& query) {
  const auto oriented = [&](Slice range, size_t size) { return query.reverse ? range.mirrored(size) : range; };
  if (query.by == By::rank) {
    TRY_ASSIGN(const auto start, integer_arg(call.args[at + 1]));
    TRY_ASSIGN(const auto stop, integer_arg(call.args[at + 2]));
    TRY_ASSIGN(auto* members, call.view.open<SortedSet>(call.args[at]));
    return RankRange{members, oriented(slice(start, stop, members->size()), members->size())};
  }
  const auto bound = [&](bool is_min) {
    const auto& arg = call.args[at + (is_min == query.reverse ? 2 : 1)];
    return query.by == By::score ? score_bound(arg, is_min) : lex_bound(arg, is_min);
  };
  TRY_ASSIGN(const auto low, bound(true));
  TRY_ASSIGN(const auto high, bound(false));
  TRY_ASSIGN(auto* members, call.view.open<SortedSet>(call.args[at]));
  const uint64_t begin = low(*members), end = std::max(begin, high(*members)), total = members->size();
  return RankRange{members, oriented(limit_slice(oriented({begin, end}, total), query.offset, query.limit), total)};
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
  return scored_reply(call.view, *selected.members, selected.ranks, direction_of(query.reverse), query.with_scores,
                      call.resp3);
}

SortedSet copy_ranks(View& view, const SortedSet& members, Slice ranks) {
  Budget budget(view);
  SortedSet result;
  members.visit(ranks.begin, ranks.end, Direction::forward, [&](std::string_view member, double score) {
    add_result(budget, result, member, score);
    return true;
  });
  return result;
}

Outcome zrangestore(const Call& call) {
  TRY_ASSIGN(const auto query, range_options(call.args, 5, {}, true));
  TRY_ASSIGN(const auto selected, select_range(call, 2, query));
  return store_result(call, copy_ranks(call.view, *selected.members, selected.ranks));
}

template <By kBy>
Outcome zcount(const Call& call) {
  TRY_ASSIGN(const auto selected, select_range(call, 1, {kBy}));
  return Reply::integer(selected.ranks.size());
}

template <By kBy>
Outcome zremrange(const Call& call) {
  TRY_ASSIGN(const auto selected, select_range(call, 1, {kBy}));
  selected.members->erase_range(selected.ranks.begin, selected.ranks.end);
  return changed_count(call, selected.ranks.size());
}

}  // namespace

Commands sorted_range_commands() {
  return {
      {"zcount", 4, kRead, kOneKey, &zcount<By::score>},
      {"zlexcount", 4, kRead, kOneKey, &zcount<By::lex>},
      {"zrange", -4, kRead, kOneKey, &zrange<By::unset>},
      {"zrangebylex", -4, kRead, kOneKey, &zrange<By::lex>},
      {"zrangebyscore", -4, kRead, kOneKey, &zrange<By::score>},
      {"zrangestore", -5, kStore, kTwoKeys, zrangestore, WriteKind::adds, result_event('z', "zrangestore")},
      {"zremrangebylex", 4, kWrite, kOneKey, &zremrange<By::lex>, WriteKind::neutral,
       change_event('z', "zremrangebylex")},
      {"zremrangebyrank", 4, kWrite, kOneKey, &zremrange<By::rank>, WriteKind::neutral,
       change_event('z', "zremrangebyrank")},
      {"zremrangebyscore", 4, kWrite, kOneKey, &zremrange<By::score>, WriteKind::neutral,
       change_event('z', "zremrangebyscore")},
      {"zrevrange", -4, kRead, kOneKey, &zrange<By::rank, true>},
      {"zrevrangebylex", -4, kRead, kOneKey, &zrange<By::lex, true>},
      {"zrevrangebyscore", -4, kRead, kOneKey, &zrange<By::score, true>},
  };
}

}  // namespace cantle::respgate
