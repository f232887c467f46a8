// Sorted sets: adding, looking up and popping members.
#include <algorithm>
#include <cmath>

#include "cmd/respgate/commands/collections.h"

namespace cantle::respgate {

namespace {

struct AddOptions {
  bool nx = false, xx = false, gt = false, lt = false, ch = false, incr = false;
  size_t first = 2;  // the first score's index in the arguments
  std::vector<double> scores{};
};

base::Result<AddOptions> add_options(const Call& call) {
  AddOptions o{.incr = call.command.name == "zincrby"};
  const std::map<std::string, bool*> flags{{"nx", &o.nx}, {"xx", &o.xx}, {"gt", &o.gt},
                                           {"lt", &o.lt}, {"ch", &o.ch}, {"incr", &o.incr}};
  for (; o.first < call.args.size(); ++o.first) {
    const auto flag = flags.find(lower(call.args[o.first]));
    if (flag == flags.end()) break;
    *flag->second = true;
  }
  const size_t rest = call.args.size() - o.first;
  if (rest == 0 || rest % 2 != 0) return syntax_error();
  if (o.nx && o.xx) return refuse("XX and NX options at the same time are not compatible");
  if (int{o.nx} + int{o.gt} + int{o.lt} > 1)
    return refuse("GT, LT, and/or NX options at the same time are not compatible");
  if (o.incr && rest > 2) return refuse("INCR option supports a single increment-element pair");
  for (size_t i = o.first; i < call.args.size(); i += 2) {
    TRY_ASSIGN(const auto score, score_arg(call.args[i]));
    o.scores.push_back(score);
  }
  return o;
}

Outcome zadd(const Call& call) {
  TRY_ASSIGN(const auto options, add_options(call));
  TRY_ASSIGN(auto* members, call.view.open<SortedSet>(call.key()));
  size_t added = 0, updated = 0;
  Reply last_score;
  for (size_t i = 0; i < options.scores.size(); ++i) {
    const auto& member = call.args[options.first + (2 * i) + 1];
    double score = options.scores[i];
    const auto old = members->find(member);
    if (old == members->end() ? options.xx : options.nx) continue;
    if (old == members->end()) {
      ++added;
    } else {
      if (options.incr) score += old->second;
      if (std::isnan(score)) return refuse("resulting score is not a number (NaN)");
      if ((options.gt && score <= old->second) || (options.lt && score >= old->second)) continue;
      if (score != old->second) ++updated;
    }
    (*members)[member] = score + 0.0;  // turns -0 into 0
    if (options.incr) last_score = Reply::real(score);
  }
  if (added + updated > 0) call.view.changed(call.key());
  return options.incr ? last_score : Reply::integer(added + (options.ch ? updated : 0));
}

Reply score_of(const SortedSet& members, const std::string& member) {
  const auto found = members.find(member);
  return found == members.end() ? Reply::null() : Reply::real(found->second);
}

Outcome zscore(const Call& call) {
  TRY_ASSIGN(const auto* members, call.view.open<SortedSet>(call.key()));
  return score_of(*members, call.args[2]);
}

Outcome zmscore(const Call& call) {
  TRY_ASSIGN(const auto* members, call.view.open<SortedSet>(call.key()));
  auto out = Reply::array();
  for (const auto& member : std::span(call.args).subspan(2)) out.add(score_of(*members, member));
  return out;
}

Outcome zrank(const Call& call) {
  const bool with_score = call.args.size() == 4;
  if (call.args.size() > 4) return arity_error(call.command.name);
  if (with_score && !is_word(call.args[3], "withscore")) return syntax_error();
  TRY_ASSIGN(const auto* members, call.view.open<SortedSet>(call.key()));
  const auto found = members->find(call.args[2]);
  if (found == members->end()) return with_score ? Reply::null_array() : Reply::null();
  const auto rank = std::count_if(members->begin(), members->end(), [&](const auto& other) {
    return other.second < found->second || (other.second == found->second && other.first < found->first);
  });
  auto reply = Reply::integer(call.command.name == "zrank" ? rank : std::ssize(*members) - 1 - rank);
  return with_score ? Reply::array({reply, Reply::real(found->second)}) : reply;
}

Reply pop_scored(SortedSet& members, bool lowest, int64_t count, bool nested) {
  auto order = by_score(members);
  if (!lowest) std::reverse(order.begin(), order.end());
  order.resize(std::min<size_t>(order.size(), count));
  auto out = scored_reply(order, true, nested);
  for (const auto& popped : order) members.erase(std::string(popped.member));
  return out;
}

Outcome zpop(const Call& call) {
  if (call.args.size() > 3) return syntax_error();
  const bool counted = call.args.size() == 3;
  TRY_ASSIGN(const auto count, counted ? count_arg(call.args[2]) : 1);
  TRY_ASSIGN(auto* members, call.view.open<SortedSet>(call.key()));
  if (count > 0 && !members->empty()) call.view.changed(call.key());
  return pop_scored(*members, call.command.name == "zpopmin", count, counted && call.resp3);
}

Outcome zmpop(const Call& call) {
  TRY_ASSIGN(const auto request, multi_pop_args(call.args, "min", "max"));
  for (const auto& key : request.keys) {
    TRY_ASSIGN(auto* members, call.view.find<SortedSet>(key));
    if (members == nullptr) continue;
    call.view.changed(key);
    return Reply::array({Reply::bulk(key), pop_scored(*members, request.from_front, request.count, true)});
  }
  return Reply::null_array();
}

}  // namespace

std::vector<Scored> by_score(const SortedSet& members) {
  std::vector<Scored> order;
  order.reserve(members.size());
  for (const auto& [member, score] : members) order.push_back({score, member});
  std::stable_sort(order.begin(), order.end(), [](const Scored& a, const Scored& b) { return a.score < b.score; });
  return order;
}

Reply scored_reply(std::span<const Scored> members, bool with_scores, bool resp3) {
  auto out = Reply::array();
  for (const auto& [score, member] : members) {
    if (with_scores)
      out.add_pair(Reply::bulk(std::string(member)), Reply::real(score), resp3);
    else
      out.add(Reply::bulk(std::string(member)));
  }
  return out;
}

Commands sorted_set_commands() {
  return {
      {"zadd", -4, kWrite, kOneKey, zadd},
      {"zcard", 2, kRead, kOneKey, &count_members<SortedSet>},
      {"zincrby", 4, kWrite, kOneKey, zadd},
      {"zmpop", -4, kWrite, {.count_at = 1}, zmpop},
      {"zmscore", -3, kRead, kOneKey, zmscore},
      {"zpopmax", -2, kWrite, kOneKey, zpop},
      {"zpopmin", -2, kWrite, kOneKey, zpop},
      {"zrank", -3, kRead, kOneKey, zrank},
      {"zrem", -3, kWrite, kOneKey, &remove_members<SortedSet>},
      {"zrevrank", -3, kRead, kOneKey, zrank},
      {"zscore", 3, kRead, kOneKey, zscore},
  };
}

}  // namespace cantle::respgate
