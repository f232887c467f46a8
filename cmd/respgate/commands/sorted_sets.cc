// Sorted sets: adding, looking up and popping members.
#include <algorithm>
#include <array>
#include <cmath>
#include <vector>

#include "cmd/respgate/commands/collections.h"

namespace cantle::respgate {

namespace {

struct AddOptions {
  bool nx = false, xx = false, gt = false, lt = false, ch = false, incr = false;
  size_t first = 2;  // the first score's index in the arguments
  std::vector<double> scores{};
  std::vector<std::string> members{};
};

base::Result<AddOptions> add_options(const Call& call) {
  AddOptions o{.incr = call.command.name == "zincrby"};
  const std::array<std::pair<std::string_view, bool*>, 6> flags{
      {{"nx", &o.nx}, {"xx", &o.xx}, {"gt", &o.gt}, {"lt", &o.lt}, {"ch", &o.ch}, {"incr", &o.incr}}};
  for (; o.first < call.args.size(); ++o.first) {
    const auto* flag =
        std::find_if(flags.begin(), flags.end(), [&](const auto& f) { return is_word(call.args[o.first], f.first); });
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
    o.members.push_back(call.args[i + 1]);
  }
  return o;
}

Outcome zadd(const Call& call) {
  TRY_ASSIGN(const auto options, add_options(call));
  TRY_ASSIGN(auto* members, call.view.open<SortedSet>(call.key()));
  Budget budget(call.view);
  size_t added = 0, updated = 0;
  Reply last_score;
  for (size_t i = 0; i < options.scores.size(); ++i) {
    budget.step();
    if (!options.incr) members->prefetch_changes(batch_at(options.members, i), batch_at(options.scores, i));
    const auto& member = options.members[i];
    double score = options.scores[i];
    const auto old = members->score(member);
    if (old ? options.nx : options.xx) continue;
    if (!old) {
      ++added;
    } else {
      if (options.incr) score += *old;
      if (std::isnan(score)) return refuse("resulting score is not a number (NaN)");
      if ((options.gt && score <= *old) || (options.lt && score >= *old)) continue;
      if (score != *old) ++updated;
    }
    if (old != score) members->set(member, score + 0.0);  // turns -0 into 0
    if (options.incr) last_score = Reply::real(score);
  }
  if (added + updated > 0) call.view.changed(call.key());
  return options.incr ? last_score : Reply::integer(added + (options.ch ? updated : 0));
}

Reply score_of(const SortedSet& members, const std::string& member) {
  const auto score = members.score(member);
  return score ? Reply::real(*score) : Reply::null();
}

Outcome zrank(const Call& call) {
  const bool with_score = call.args.size() == 4;
  if (call.args.size() > 4) return arity_error(call.command.name);
  if (with_score && !is_word(call.args[3], "withscore")) return syntax_error();
  TRY_ASSIGN(const auto* members, call.view.open<SortedSet>(call.key()));
  const auto rank = members->rank(call.args[2]);
  if (!rank) return with_score ? Reply::null_array() : Reply::null();
  auto reply = Reply::integer(call.command.name == "zrank" ? *rank : members->size() - 1 - *rank);
  return with_score ? Reply::array({reply, score_of(*members, call.args[2])}) : reply;
}

Reply pop_scored(View& view, const std::string& key, SortedSet& members, const MultiPop& request, bool nested) {
  const auto range = end_slice(request.from_front, request.count, members.size());
  auto out = scored_reply(view, members, range, direction_of(!request.from_front), true, nested);
  if (range.size() == 0 || out.oversized()) return out;
  if (request.timeout_ms) {
    Args undo{"zadd", key, "nx"};
    members.visit(range.begin, range.end, Direction::forward, [&](std::string_view member, double score) {
      undo.push_back(format_double(score));
      undo.emplace_back(member);
      return true;
    });
    view.undo_with(std::move(undo));
  }
  members.erase_range(range.begin, range.end);
  view.changed(key);
  return out;
}

Outcome zpop(const Call& call) {
  if (call.args.size() > 3) return syntax_error();
  const bool counted = call.args.size() == 3;
  MultiPop request{.from_front = call.command.name == "zpopmin"};
  TRY_ASSIGN(request.count, counted ? count_arg(call.args[2]) : 1);
  TRY_ASSIGN(auto* members, call.view.open<SortedSet>(call.key()));
  if (!members->empty() && call.view.yield_to_waiters(call.key(), kWaitGroup<SortedSet>)) return Reply::array();
  return pop_scored(call.view, call.key(), *members, request, counted && call.resp3);
}

Outcome blocking_zpop(const Call& call) {
  TRY_ASSIGN(const auto request, blocking_pop_args(call.args, call.command.name == "bzpopmin"));
  return pop_first<SortedSet>(call.view, request, [&](const std::string& key, SortedSet& members) {
    auto popped = pop_scored(call.view, key, members, request, false);
    if (popped.oversized()) return popped;
    return Reply::array({Reply::bulk(key), popped.items[0], popped.items[1]});
  });
}

Outcome zmpop(const Call& call) {
  TRY_ASSIGN(const auto request, multi_pop_args(call, "min", "max"));
  return pop_first<SortedSet>(call.view, request, [&](const std::string& key, SortedSet& members) {
    return array_of_two(Reply::bulk(key), pop_scored(call.view, key, members, request, true));
  });
}

// A member may be named INCR, so the search ends at the first score.
void zadd_events(EventList& list) {
  const auto& args = list.call.args;
  bool incr = false;
  for (size_t i = 2; i < args.size() && !score_arg(args[i]); ++i) incr = incr || is_word(args[i], "incr");
  list.add_change('z', incr ? "zincr" : "zadd", list.written.back());
}

void zmpop_events(EventList& list) {
  const auto& args = list.call.args;
  const auto& end = args[list.call.command.key_positions(args).back() + 1];
  list.add_change('z', is_word(end, "min") ? "zpopmin" : "zpopmax", list.written.front());
}

}  // namespace

Commands sorted_set_commands() {
  return {
      {"bzmpop", -5, kBlockingWrite, {.count_at = 2}, zmpop, WriteKind::consumes, custom_events(zmpop_events)},
      {"bzpopmax", -3, kBlockingWrite, {1, -2, 1}, blocking_zpop, WriteKind::consumes, change_event('z', "zpopmax")},
      {"bzpopmin", -3, kBlockingWrite, {1, -2, 1}, blocking_zpop, WriteKind::consumes, change_event('z', "zpopmin")},
      {"zadd", -4, kWrite | Command::keeps_ttl | Command::scored_member, kOneKey, zadd, WriteKind::adds_scores,
       custom_events(zadd_events)},
      {"zcard", 2, kRead, kOneKey, &count_members<SortedSet>},
      {"zincrby", 4, kWrite | Command::keeps_ttl | Command::scored_member, kOneKey, zadd, WriteKind::adds,
       change_event('z', "zincr")},
      {"zmpop", -4, kWrite, {.count_at = 1}, zmpop, WriteKind::consumes, custom_events(zmpop_events)},
      {"zmscore", -3, kRead, kOneKey, &look_up_members<SortedSet, score_of>},
      {"zpopmax", -2, kWrite, kOneKey, zpop, WriteKind::consumes, change_event('z', "zpopmax")},
      {"zpopmin", -2, kWrite, kOneKey, zpop, WriteKind::consumes, change_event('z', "zpopmin")},
      {"zrank", -3, kRead | Command::member, kOneKey, zrank},
      {"zrem", -3, kWrite | Command::keeps_ttl | Command::member, kOneKey, &remove_members<SortedSet>,
       WriteKind::consumes, change_event('z', "zrem")},
      {"zrevrank", -3, kRead | Command::member, kOneKey, zrank},
      {"zscore", 3, kRead | Command::member, kOneKey, &look_up_member<SortedSet, score_of>},
  };
}

}  // namespace cantle::respgate
