// Unions, intersections and differences of sets and sorted sets.
#include <algorithm>
#include <cmath>

#include "cmd/respgate/commands/collections.h"

namespace cantle::respgate {

namespace {

enum class Combine : uint8_t { unite, intersect, subtract };

struct Operand {
  SortedSet members{};  // those of a set have the score 1
  double weight = 1;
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
    auto& members = combination.operands.emplace_back().members;
    const auto* entry = view.entry(key);
    if (entry == nullptr || view.exceeded()) continue;
    view.charge(memory_of(entry->value));
    if (const auto* sorted = std::get_if<SortedSet>(&entry->value); sorted != nullptr && allow_sorted) {
      members = *sorted;
    } else {
      TRY_ASSIGN(const auto* plain, view.find<Set>(key));
      for (const auto& member : *plain) members.emplace_hint(members.end(), member, 1);
    }
  }
  return combination;
}

double zero_if_nan(double score) { return std::isnan(score) ? 0 : score; }

double aggregate_scores(const std::string& how, double total, double score) {
  if (how == "sum") return zero_if_nan(total + score);
  return how == "min" ? std::min(total, score) : std::max(total, score);
}

SortedSet combine(Combine how, Combination& combination) {
  auto& operands = combination.operands;
  // Redis adds scores in this order, which affects rounding.
  if (how != Combine::subtract)
    std::stable_sort(operands.begin(), operands.end(),
                     [](const Operand& a, const Operand& b) { return a.members.size() < b.members.size(); });
  auto result = std::move(operands[0].members);
  for (auto& entry : result) entry.second = zero_if_nan(entry.second * operands[0].weight);
  for (const auto& operand : std::span(operands).subspan(1)) {
    if (how != Combine::unite)
      std::erase_if(result, [&](const auto& entry) {
        return operand.members.contains(entry.first) == (how == Combine::subtract);
      });
    for (const auto& [member, score] : operand.members) {
      const double weighted = score * operand.weight;
      if (const auto old = result.find(member); old != result.end())
        old->second = aggregate_scores(combination.aggregate, old->second,
                                       how == Combine::unite ? zero_if_nan(weighted) : weighted);
      else if (how == Combine::unite)
        result.emplace(member, zero_if_nan(weighted));
    }
  }
  for (auto& entry : result) entry.second += 0.0;  // turns -0 into 0
  return result;
}

Reply limited_count(size_t count, int64_t limit) {
  return Reply::integer(limit > 0 ? std::min<size_t>(count, limit) : count);
}

template <Combine kHow>
Outcome combine_sets(const Call& call) {
  const bool store = call.command.has(Command::write);
  TRY_ASSIGN(auto combination, read_operands(call.view, std::span(call.args).subspan(store ? 2 : 1), false));
  Set result;
  for (const auto& entry : combine(kHow, combination)) result.insert(result.end(), entry.first);
  return store ? store_result(call, std::move(result)) : Reply::bulks(result, Reply::Kind::set);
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
  return limited_count(combine(Combine::intersect, combination).size(), limit);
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
      if (name != "sum" && name != "min" && name != "max") return syntax_error();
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
  auto result = combine(kHow, combination);
  if (call.command.has(Command::write)) return store_result(call, std::move(result));
  if (call.command.name == "zintercard") return limited_count(result.size(), combination.limit);
  return scored_reply(by_score(result), combination.with_scores, call.resp3);
}

}  // namespace

Commands combining_commands() {
  constexpr Command::Keys kCounted{.count_at = 1}, kStoreCounted{1, 1, 1, 2};
  return {
      {"sdiff", -2, kRead, kAllKeys, &combine_sets<Combine::subtract>},
      {"sdiffstore", -3, kWrite, kAllKeys, &combine_sets<Combine::subtract>},
      {"sinter", -2, kRead, kAllKeys, &combine_sets<Combine::intersect>},
      {"sintercard", -3, kRead, kCounted, sintercard},
      {"sinterstore", -3, kWrite, kAllKeys, &combine_sets<Combine::intersect>},
      {"sunion", -2, kRead, kAllKeys, &combine_sets<Combine::unite>},
      {"sunionstore", -3, kWrite, kAllKeys, &combine_sets<Combine::unite>},
      {"zdiff", -3, kRead, kCounted, &combine_sorted<Combine::subtract>},
      {"zdiffstore", -4, kWrite, kStoreCounted, &combine_sorted<Combine::subtract>},
      {"zinter", -3, kRead, kCounted, &combine_sorted<Combine::intersect>},
      {"zintercard", -3, kRead, kCounted, &combine_sorted<Combine::intersect>},
      {"zinterstore", -4, kWrite, kStoreCounted, &combine_sorted<Combine::intersect>},
      {"zunion", -3, kRead, kCounted, &combine_sorted<Combine::unite>},
      {"zunionstore", -4, kWrite, kStoreCounted, &combine_sorted<Combine::unite>},
  };
}

}  // namespace cantle::respgate
