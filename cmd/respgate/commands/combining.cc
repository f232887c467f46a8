// Unions, intersections and differences of sets and sorted sets.
#include <algorithm>
#include <cmath>
#include <vector>

#include "cmd/respgate/commands/collections.h"

namespace cantle::respgate {

namespace {

enum class Combine : uint8_t { unite, intersect, subtract };

constexpr size_t kCandidateBytes = size_t{64} << 10;  // of the members that are looked up together

// A set, whose members have the score 1, or a sorted set, or neither for an absent key.
struct Operand {
  const Set* plain = nullptr;
  const SortedSet* sorted = nullptr;
  double weight = 1;
  bool counts = false;  // AGGREGATE COUNT: every score is 1

  const Members* members() const { return plain != nullptr ? static_cast<const Members*>(plain) : sorted; }
  uint64_t size() const { return members() != nullptr ? members()->size() : 0; }
  double weighted(double score) const { return counts ? weight : score * weight; }
  std::optional<double> weighted_score(std::string_view member) const {
    if (plain != nullptr && plain->contains(member)) return weight;
    const auto score = sorted != nullptr ? sorted->score(member) : std::nullopt;
    return score ? std::optional(weighted(*score)) : std::nullopt;
  }
  // Visits weighted scores in hash order, so that lookups in other collections need each of their pages only once.
  void for_each(SortedSet::ScoreVisitor fn) const {
    if (plain != nullptr) plain->for_each([&](std::string_view member) { return fn(member, weight); });
    if (sorted != nullptr)
      sorted->scan(0, size(), [&](std::string_view member, double score) { return fn(member, weighted(score)); });
  }
};

struct Combination {
  std::vector<Operand> operands{};
  std::string aggregate = "sum";
  bool with_scores = false;
  int64_t limit = 0;
};

base::Result<Combination> read_operands(View& view, std::span<const std::string> keys, bool allow_sorted) {
  Combination combination;
  for (const auto& key : keys) {
    auto& operand = combination.operands.emplace_back();
    if (allow_sorted) operand.sorted = view.find<SortedSet>(key).value_or(nullptr);
    if (operand.sorted != nullptr) continue;
    TRY_ASSIGN(operand.plain, view.find<Set>(key));
  }
  return combination;
}

double zero_if_nan(double score) { return std::isnan(score) ? 0 : score; }

double aggregate_scores(const std::string& how, double total, double score) {
  if (how == "sum" || how == "count") return zero_if_nan(total + score);
  return how == "min" ? std::min(total, score) : std::max(total, score);
}

// An intersection starts from the smallest operand. Redis also adds scores in this order, which affects rounding.
void order_by_size(std::vector<Operand>& operands) {
  std::stable_sort(operands.begin(), operands.end(),
                   [](const Operand& a, const Operand& b) { return a.size() < b.size(); });
}

// Members of the first operand that may be in an intersection or difference.
struct Candidates {
  std::vector<std::string> members{};
  std::vector<double> scores{};
  size_t bytes = 0;

  void filter(Budget& budget, Combine how, const Operand& operand, const std::string& aggregate) {
    if (const auto* other = operand.members()) other->prefetch(members);
    size_t kept = 0;
    for (size_t i = 0; i < members.size(); ++i) {
      budget.step(members[i].size());
      const auto score = operand.weighted_score(members[i]);
      if (score.has_value() == (how == Combine::subtract)) continue;
      scores[kept] = score ? aggregate_scores(aggregate, scores[i], *score) : scores[i];
      members[kept++].swap(members[i]);
    }
    members.resize(kept);
  }
};

// Visits an intersection or difference without keeping it in memory.
void filter_first(Budget& budget, Combine how, const Combination& combination, SortedSet::ScoreVisitor fn) {
  Candidates pending;
  const auto flush = [&] {
    auto batch = std::exchange(pending, {});
    for (const auto& operand : std::span(combination.operands).subspan(1))
      if (!batch.members.empty()) batch.filter(budget, how, operand, combination.aggregate);
    for (size_t i = 0; i < batch.members.size(); ++i)
      if (!fn(batch.members[i], batch.scores[i])) return false;
    return true;
  };
  combination.operands[0].for_each([&](std::string_view member, double score) {
    pending.members.emplace_back(member);
    pending.scores.push_back(zero_if_nan(score));
    pending.bytes += sizeof(std::string) + member.size();
    return pending.bytes < kCandidateBytes || flush();
  });
  flush();
}

template <class T>
T combine(View& view, Combine how, Combination& combination) {
  if (how != Combine::subtract) order_by_size(combination.operands);
  Budget budget(view);
  T result;
  const auto add = [&](std::string_view member, double score) {
    score = zero_if_nan(score);
    if constexpr (std::is_same_v<T, SortedSet>) {
      if (const auto old = result.score(member)) score = aggregate_scores(combination.aggregate, *old, score);
    }
    add_result(budget, result, member, score);
    return true;
  };
  if (how == Combine::unite) {
    for (const auto& operand : combination.operands) operand.for_each(add);
  } else {
    filter_first(budget, how, combination, add);
  }
  return result;
}

Reply count_common(View& view, Combination& combination, int64_t limit) {
  order_by_size(combination.operands);
  Budget budget(view);
  const int64_t most = limit > 0 ? limit : INT64_MAX;
  int64_t count = 0;
  filter_first(budget, Combine::intersect, combination, [&](std::string_view, double) { return ++count < most; });
  return Reply::integer(std::min(count, most));
}

template <Combine kHow>
Outcome combine_sets(const Call& call) {
  const bool store = call.command.has(Command::write);
  TRY_ASSIGN(auto combination, read_operands(call.view, std::span(call.args).subspan(store ? 2 : 1), false));
  auto result = combine<Set>(call.view, kHow, combination);
  if (store) return store_result(call, std::move(result));
  return set_reply(call.view, result);
}

Outcome sintercard(const Call& call) {
  const auto& args = call.args;
  TRY_ASSIGN(const auto count, integer_arg(args[1], 1, "numkeys should be greater than 0"));
  if (count > std::ssize(args) - 2) return refuse("Number of keys can't be greater than number of args");
  int64_t limit = 0;
  for (size_t i = 2 + count; i < args.size(); i += 2) {
    if (!is_word(args[i], "limit") || i + 1 == args.size()) return syntax_error();
    TRY_ASSIGN(limit, integer_arg(args[i + 1], 0, "LIMIT can't be negative"));
  }
  TRY_ASSIGN(auto combination, read_operands(call.view, std::span(args).subspan(2, count), false));
  return count_common(call.view, combination, limit);
}

base::Status read_combine_options(const Call& call, size_t first, Combine how, Combination& combination) {
  const auto& args = call.args;
  const bool count_only = call.command.name == "zintercard", scored = how != Combine::subtract && !count_only;
  for (size_t i = first; i < args.size(); ++i) {
    const auto word = lower(args[i]);
    if (word == "weights" && scored && i + combination.operands.size() < args.size()) {
      for (auto& operand : combination.operands) {
        const auto weight = parse_double(args[++i]);
        if (!weight) return refuse("weight value is not a float");
        operand.weight = *weight;
      }
    } else if (word == "aggregate" && scored && i + 1 < args.size()) {
      const auto& name = combination.aggregate = lower(args[++i]);
      if (name != "sum" && name != "min" && name != "max" && name != "count") return syntax_error();
      for (auto& operand : combination.operands) operand.counts = name == "count";
    } else if (word == "withscores" && !count_only && !call.command.has(Command::write)) {
      combination.with_scores = true;
    } else if (word == "limit" && count_only && i + 1 < args.size()) {
      TRY_ASSIGN(combination.limit, integer_arg(args[++i], 0, "LIMIT can't be negative"));
    } else {
      return syntax_error();
    }
  }
  return base::ok();
}

template <Combine kHow>
Outcome combine_sorted(const Call& call) {
  const size_t first = call.command.keys.count_at + 1;
  TRY_ASSIGN(const auto count, integer_arg(call.args[first - 1]));
  if (count < 1) return refuse("at least 1 input key is needed for '" + std::string(call.command.name) + "' command");
  if (std::cmp_greater(count, call.args.size() - first)) return syntax_error();
  TRY_ASSIGN(auto combination, read_operands(call.view, std::span(call.args).subspan(first, count), true));
  TRY(read_combine_options(call, first + count, kHow, combination));
  if (call.command.name == "zintercard") return count_common(call.view, combination, combination.limit);
  auto result = combine<SortedSet>(call.view, kHow, combination);
  if (call.command.has(Command::write)) return store_result(call, std::move(result));
  return scored_reply(call.view, result, {0, result.size()}, Direction::forward, combination.with_scores, call.resp3);
}

}  // namespace

Commands combining_commands() {
  constexpr Command::Keys kCounted{.count_at = 1}, kStoreCounted{1, 1, 1, 2};
  return {
      {"sdiff", -2, kRead, kAllKeys, &combine_sets<Combine::subtract>},
      {"sdiffstore", -3, kStore, kAllKeys, &combine_sets<Combine::subtract>, WriteKind::adds,
       result_event('s', "sdiffstore")},
      {"sinter", -2, kRead, kAllKeys, &combine_sets<Combine::intersect>},
      {"sintercard", -3, kRead, kCounted, sintercard},
      {"sinterstore", -3, kStore, kAllKeys, &combine_sets<Combine::intersect>, WriteKind::adds,
       result_event('s', "sinterstore")},
      {"sunion", -2, kRead, kAllKeys, &combine_sets<Combine::unite>},
      {"sunionstore", -3, kStore, kAllKeys, &combine_sets<Combine::unite>, WriteKind::adds,
       result_event('s', "sunionstore")},
      {"zdiff", -3, kRead, kCounted, &combine_sorted<Combine::subtract>},
      {"zdiffstore", -4, kStore, kStoreCounted, &combine_sorted<Combine::subtract>, WriteKind::adds,
       result_event('z', "zdiffstore")},
      {"zinter", -3, kRead, kCounted, &combine_sorted<Combine::intersect>},
      {"zintercard", -3, kRead, kCounted, &combine_sorted<Combine::intersect>},
      {"zinterstore", -4, kStore, kStoreCounted, &combine_sorted<Combine::intersect>, WriteKind::adds,
       result_event('z', "zinterstore")},
      {"zunion", -3, kRead, kCounted, &combine_sorted<Combine::unite>},
      {"zunionstore", -4, kStore, kStoreCounted, &combine_sorted<Combine::unite>, WriteKind::adds,
       result_event('z', "zunionstore")},
  };
}

}  // namespace cantle::respgate
