#include "cmd/respgate/commands/arguments.h"

#include <absl/strings/ascii.h>
#include <algorithm>
#include <cmath>

#include "lib/common/base/integer.h"

namespace cantle::respgate {

namespace {

constexpr size_t kPatternMax = 1024;

// Consumes the pattern's first element, which is not a star, and reports whether it matches `c`.
bool take_match(std::string_view& pattern, char c) {
  const auto take = [&] {
    const char first = pattern[0];
    pattern.remove_prefix(1);
    return first;
  };
  const char first = take();
  if (first == '\\' && !pattern.empty()) return take() == c;
  if (first != '[') return first == '?' || first == c;
  const bool negated = pattern.starts_with('^');
  if (negated) take();
  bool found = false;
  while (!pattern.empty()) {
    const char low = take();
    if (low == ']') break;
    if (low == '\\' && !pattern.empty()) {
      found = take() == c || found;
    } else if (pattern.size() >= 2 && pattern[0] == '-') {
      take();
      const char high = take();
      found = found || (c >= std::min(low, high) && c <= std::max(low, high));
    } else {
      found = found || low == c;
    }
  }
  return found != negated;
}

}  // namespace

std::string lower(std::string_view text) { return absl::AsciiStrToLower({text.data(), text.size()}); }

bool is_word(std::string_view arg, std::string_view lower_case_word) {
  return std::ranges::equal(arg, lower_case_word, {}, absl::ascii_tolower);
}

bool glob_matches(std::string_view pattern, std::string_view text) {
  // Only the last star needs backtracking.
  std::optional<std::string_view> after_star;
  std::string_view resume;
  while (!text.empty()) {
    if (pattern.starts_with('*')) {
      pattern.remove_prefix(1);
      after_star = pattern;
      resume = text;
    } else if (!pattern.empty() && take_match(pattern, text[0])) {
      text.remove_prefix(1);
    } else if (after_star) {
      pattern = *after_star;
      resume.remove_prefix(1);
      text = resume;
    } else {
      return false;
    }
  }
  return pattern.find_first_not_of('*') == std::string_view::npos;
}

base::Status check_pattern(std::string_view pattern) {
  if (pattern.size() > kPatternMax) return refuse("a pattern is limited to " + std::to_string(kPatternMax) + " bytes");
  return base::ok();
}

base::Result<int64_t> integer_arg(std::string_view arg) {
  return integer_arg(arg, INT64_MIN, "value is not an integer or out of range");
}

base::Result<int64_t> integer_arg(std::string_view arg, int64_t least, const char* message) {
  const auto value = parse_integer(arg);
  if (!value || *value < least) return refuse(message);
  return *value;
}

base::Result<int64_t> count_arg(std::string_view arg) {
  return integer_arg(arg, 0, "value is out of range, must be positive");
}

base::Result<int64_t> negatable_arg(std::string_view arg) {
  TRY(integer_arg(arg));
  return integer_arg(arg, -INT64_MAX,
                     "value is out of range, value must between -9223372036854775807 and 9223372036854775807");
}

base::Result<double> score_arg(const std::string& arg) {
  if (const auto score = parse_double(arg)) return *score;
  return refuse("value is not a valid float");
}

base::Result<int64_t> checked_sum(int64_t a, int64_t b) {
  int64_t sum = 0;
  if (__builtin_add_overflow(a, b, &sum)) return refuse("increment or decrement would overflow");
  return sum;
}

base::Result<std::string> checked_float_sum(long double a, long double b) {
  if (!std::isfinite(a + b)) return refuse("increment would produce NaN or Infinity");
  return format_long_double(a + b);
}

Slice slice(int64_t start, int64_t stop, size_t size) {
  const auto length = static_cast<int64_t>(size);
  start = start < 0 ? std::max<int64_t>(start + length, 0) : start;
  stop = stop < 0 ? stop + length : std::min(stop, length - 1);
  if (start > stop) return {};
  return {static_cast<size_t>(start), static_cast<size_t>(stop) + 1};
}

Slice limit_slice(Slice range, int64_t offset, int64_t count) {
  if (offset < 0 || std::cmp_greater_equal(offset, range.size())) return {};
  range.begin += offset;
  if (count >= 0) range.end = std::min(range.end, range.begin + count);
  return range;
}

Slice end_slice(bool front, int64_t count, size_t size) {
  const auto range = limit_slice({0, size}, 0, count);
  return front ? range : range.mirrored(size);
}

base::Result<ExpireConditions> expire_conditions(std::span<const std::string> options) {
  ExpireConditions c;
  for (const auto& arg : options) {
    const auto word = lower(arg);
    bool* flag = word == "nx" ? &c.nx : word == "xx" ? &c.xx : word == "gt" ? &c.gt : word == "lt" ? &c.lt : nullptr;
    if (flag == nullptr) return refuse("Unsupported option " + arg.substr(0, 128));
    *flag = true;
  }
  if (c.nx && (c.xx || c.gt || c.lt)) return refuse("NX and XX, GT or LT options at the same time are not compatible");
  if (c.gt && c.lt) return refuse("GT and LT options at the same time are not compatible");
  return c;
}

base::Result<MultiPop> multi_pop_args(const Call& call, std::string_view front, std::string_view back) {
  const auto& args = call.args;
  const size_t first = call.command.keys.count_at + 1;
  TRY_ASSIGN(const auto keys, integer_arg(args[first - 1], 1, "numkeys should be greater than 0"));
  const size_t end_at = first + static_cast<size_t>(keys);
  if (end_at >= args.size() || !(is_word(args[end_at], front) || is_word(args[end_at], back))) return syntax_error();
  MultiPop request{std::span(args).subspan(first, keys), is_word(args[end_at], front)};
  if (end_at + 1 < args.size()) {
    if (end_at + 2 == args.size() || !is_word(args[end_at + 1], "count")) return syntax_error();
    TRY_ASSIGN(request.count, integer_arg(args[end_at + 2], 1, "count should be greater than 0"));
    if (end_at + 3 < args.size()) return syntax_error();
  }
  if (call.command.has(Command::blocking)) {
    TRY_ASSIGN(request.timeout_ms, timeout_seconds_arg(args[1]));
  }
  return request;
}

base::Result<MultiPop> blocking_pop_args(const Args& args, bool from_front) {
  TRY_ASSIGN(const auto timeout_ms, timeout_seconds_arg(args.back()));
  return MultiPop{std::span(args).subspan(1, args.size() - 2), from_front, 1, timeout_ms};
}

base::Result<uint64_t> cursor_arg(std::string_view arg) {
  if (const auto cursor = base::parse_integer<uint64_t>(arg)) return *cursor;
  return refuse("invalid cursor");
}

base::Result<ScanOptions> scan_options(const Args& args, size_t first) {
  ScanOptions options;
  for (size_t i = first; i < args.size(); ++i) {
    if ((is_word(args[0], "hscan") && is_word(args[i], "novalues")) ||
        (is_word(args[0], "zscan") && is_word(args[i], "noscores"))) {
      options.names_only = true;
    } else if (i + 1 == args.size()) {
      return syntax_error();
    } else if (is_word(args[i], "count")) {
      TRY_ASSIGN(options.count, integer_arg(args[++i]));
      if (options.count < 1) return syntax_error();
    } else if (is_word(args[i], "match")) {
      options.pattern = args[++i];
      TRY(check_pattern(options.pattern));
    } else if (is_word(args[0], "scan") && is_word(args[i], "type")) {
      options.type = lower(args[++i]);
    } else {
      return syntax_error();
    }
  }
  return options;
}

}  // namespace cantle::respgate
