// The longest common subsequence of two strings.
#include <algorithm>
#include <vector>

#include "cmd/respgate/commands/collections.h"
#include "cmd/respgate/commands/string_value.h"

namespace cantle::respgate {

namespace {

constexpr uint64_t kLcsCellsMax = uint64_t{1} << 27;  // as in Redis with its default settings

// A part of the subsequence that is contiguous in both strings.
struct CommonRun {
  size_t in_a = 0, in_b = 0, length = 0;
};

// Bit i * b.size() + j is set if dropping a[i] leaves a longer subsequence of the prefixes than dropping b[j].
std::vector<bool> lcs_choices(Budget& budget, std::string_view a, std::string_view b) {
  budget.hold((a.size() * b.size() / 8) + (b.size() * sizeof(uint16_t)));
  std::vector<bool> choices(a.size() * b.size());
  std::vector<uint16_t> row(b.size());  // a length is at most the square root of kLcsCellsMax
  for (size_t i = 0; i < a.size(); ++i) {
    uint16_t diagonal = 0, left = 0;
    for (size_t j = 0; j < b.size(); ++j) {
      if (j % 64 == 0) budget.step();
      choices[(i * b.size()) + j] = row[j] > left;
      left = a[i] == b[j] ? static_cast<uint16_t>(diagonal + 1) : std::max(row[j], left);
      diagonal = std::exchange(row[j], left);
    }
  }
  return choices;
}

// From the last run to the first.
std::vector<CommonRun> common_runs(Budget& budget, std::string_view a, std::string_view b) {
  const auto drop_from_a = lcs_choices(budget, a, b);
  std::vector<CommonRun> runs;
  for (size_t i = a.size(), j = b.size(); i > 0 && j > 0;) {
    size_t length = 0;
    for (; i > 0 && j > 0 && a[i - 1] == b[j - 1]; --i, --j) ++length;
    if (length > 0)
      runs.push_back({i, j, length});
    else
      --(drop_from_a[((i - 1) * b.size()) + j - 1] ? i : j);
  }
  return runs;
}

struct LcsOptions {
  bool length = false, indexes = false, with_match_length = false;
  int64_t min_match_length = 0;
};

base::Result<LcsOptions> lcs_options(const Args& args) {
  LcsOptions options;
  for (size_t i = 3; i < args.size(); ++i) {
    if (is_word(args[i], "len")) {
      options.length = true;
    } else if (is_word(args[i], "idx")) {
      options.indexes = true;
    } else if (is_word(args[i], "withmatchlen")) {
      options.with_match_length = true;
    } else if (is_word(args[i], "minmatchlen") && i + 1 < args.size()) {
      TRY_ASSIGN(options.min_match_length, integer_arg(args[++i]));
    } else {
      return syntax_error();
    }
  }
  if (options.length && options.indexes) return refuse("If you want both the length and indexes, please just use IDX.");
  return options;
}

Reply lcs_matches(const std::vector<CommonRun>& runs, const LcsOptions& options) {
  auto out = Reply::array();
  for (const auto& run : runs) {
    if (std::cmp_less(run.length, options.min_match_length)) continue;
    const auto range = [&](size_t at) { return array_of_two(Reply::integer(at), Reply::integer(at + run.length - 1)); };
    auto match = array_of_two(range(run.in_a), range(run.in_b));
    if (options.with_match_length) match.add(Reply::integer(run.length));
    out.add(std::move(match));
  }
  return out;
}

Outcome lcs(const Call& call) {
  const auto first = StringValue::find(call.view, call.args[1]), second = StringValue::find(call.view, call.args[2]);
  if (!first || !second) return refuse("The specified keys must contain string values");
  TRY_ASSIGN(const auto options, lcs_options(call.args));
  if ((first->size() + 1) * (second->size() + 1) > kLcsCellsMax)
    return refuse("the strings are too long for LCS: the product of their lengths must be below 134 million");
  Budget budget(call.view);
  budget.hold(first->size() + second->size());
  const auto a = first->read(0, first->size()), b = second->read(0, second->size());
  const auto runs = common_runs(budget, a, b);
  std::string common;
  for (const auto& run : runs) common.insert(0, a, run.in_a, run.length);
  if (!options.indexes) return options.length ? Reply::integer(common.size()) : Reply::bulk(common);
  return Reply::map(
      {Reply::bulk("matches"), lcs_matches(runs, options), Reply::bulk("len"), Reply::integer(common.size())});
}

}  // namespace

Commands lcs_commands() { return {{"lcs", -3, kRead, kTwoKeys, lcs}}; }

}  // namespace cantle::respgate
