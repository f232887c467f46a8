#include "cmd/respgate/script/pattern_search.h"

#include <algorithm>
#include <bit>
#include <cctype>

namespace cantle::respgate {

namespace {

constexpr size_t kSearchedBytesPerStep = 8;

// Whether %name matches the character.
bool in_class(unsigned char c, unsigned char name) {
  static constexpr std::string_view kNames = "acdlpsuwxz";
  static constexpr int (*kTests[])(int) = {
      isalpha, iscntrl, isdigit, islower,  ispunct,
      isspace, isupper, isalnum, isxdigit, [](int byte) { return int{byte == 0}; }};
  const size_t index = kNames.find(static_cast<char>(std::tolower(name)));
  if (index == std::string_view::npos) return c == name;
  return (kTests[index](c) != 0) == (std::islower(name) != 0);
}

// `set` includes its brackets.
bool in_set(unsigned char c, std::string_view set) {
  const auto byte = [&](size_t i) { return static_cast<unsigned char>(set[i]); };
  const bool negated = set.starts_with("[^");
  for (size_t i = negated ? 2 : 1; i + 1 < set.size(); ++i) {
    bool found = c == byte(i);
    if (set[i] == '%') {
      found = in_class(c, byte(++i));
    } else if (set[i + 1] == '-' && i + 3 < set.size()) {
      found = byte(i) <= c && c <= byte(i + 2);
      i += 2;
    }
    if (found) return !negated;
  }
  return negated;
}

// The length of the pattern's first item, without its quantifier. It exceeds the pattern's if the item is incomplete.
size_t item_length(std::string_view pattern) {
  if (pattern.starts_with("%b")) return 4;
  if (pattern.starts_with("%f[")) return 2 + item_length(pattern.substr(2));
  if (!pattern.starts_with('[')) return pattern.starts_with('%') ? 2 : 1;
  const size_t first = pattern.starts_with("[^") ? 2 : 1;
  size_t end = first;
  while (end < pattern.size() && (end == first || pattern[end] != ']')) end += pattern[end] == '%' ? 2 : 1;
  return end + 1;
}

}  // namespace

PatternSearch::PatternSearch(std::string_view subject, std::string_view pattern, bool may_anchor, uint64_t steps_max)
    : subject_(subject),
      pattern_(pattern.substr(0, pattern.find('\0'))),
      anchored_(may_anchor && pattern.starts_with('^')),
      steps_max_(steps_max) {
  if (anchored_) pattern_.remove_prefix(1);
}

std::optional<size_t> PatternSearch::find(size_t from) {
  for (begin_ = from; begin_ <= subject_.size() && spend(0); ++begin_)
    if (const auto end = match(begin_, pattern_, {}); end || anchored_) return end;
  return {};
}

void PatternSearch::find_all(int64_t count, size_t replacement_bytes) {
  for (size_t from = 0; count > 0; --count) {
    const auto end = find(from);
    if (!end || !spend(replacement_bytes) || anchored_) return;
    from = std::max(*end, begin_ + 1);
  }
}

bool PatternSearch::spend(size_t bytes) {
  steps_ += 1 + (bytes / kSearchedBytesPerStep);
  return steps_ <= steps_max_;
}

PatternSearch::End PatternSearch::match(size_t at, std::string_view pattern, Captures captures) {
  while (!pattern.empty()) {
    if (pattern == "$") return at == subject_.size() ? End(at) : End();
    if (pattern[0] == '(' || pattern[0] == ')') return match_capture(at, pattern, captures);
    const size_t length = item_length(pattern);
    if (length > pattern.size()) return spend(length) ? End(at) : End();
    const auto item = pattern.substr(0, length);
    pattern.remove_prefix(length);
    if (item[0] == '%' && std::string_view("bf0123456789").contains(item[1])) {
      const auto end = match_escape(at, item);
      if (!end) return {};
      at = *end;
    } else if (pattern.substr(0, 1).find_first_of("?*+-") == 0) {
      return match_repeated(at, item, pattern, captures);
    } else if (!accepts(at++, item)) {
      return {};
    }
  }
  return at;
}

// A pattern has no loops or alternatives, so backtracking sets a capture again before anything reads it.
PatternSearch::End PatternSearch::match_capture(size_t at, std::string_view pattern, Captures captures) {
  if (!spend(0)) return {};
  if (pattern[0] == ')') {
    if (captures.open == 0) return at;
    const auto innermost = std::bit_width(captures.open) - 1;
    captures_[innermost].end = at;
    captures.open ^= 1U << innermost;
    return match(at, pattern.substr(1), captures);
  }
  if (captures.count == kCapturesMax) return at;
  const bool position = pattern.starts_with("()");
  if (!position) captures.open |= 1U << captures.count;
  captures_[captures.count++] = {at};
  return match(at, pattern.substr(position ? 2 : 1), captures);
}

// `rest` begins with the quantifier.
PatternSearch::End PatternSearch::match_repeated(size_t at, std::string_view item, std::string_view rest,
                                                 Captures captures) {
  const char quantifier = rest[0];
  rest.remove_prefix(1);
  if (quantifier == '-') {
    for (;; ++at)
      if (const auto end = match(at, rest, captures); end || !accepts(at, item)) return end;
  }
  size_t count = 0;
  while ((quantifier != '?' || count == 0) && accepts(at + count, item)) ++count;
  for (const size_t least = quantifier == '+' ? 1 : 0; count + 1 > least && spend(0); --count)
    if (const auto end = match(at + count, rest, captures)) return end;
  return {};
}

// A balanced pair, a frontier or a back reference.
PatternSearch::End PatternSearch::match_escape(size_t at, std::string_view item) {
  if (!spend(item.size())) return {};
  const auto rest = subject_.substr(at);
  if (item[1] == 'f') {
    const auto set = item.substr(2);
    return !in_set(at == 0 ? 0 : subject_[at - 1], set) && in_set(rest.empty() ? 0 : rest[0], set) ? End(at) : End();
  }
  if (item[1] == 'b') {
    if (!rest.starts_with(item[2])) return {};
    for (size_t i = 1, depth = 1; i < rest.size() && spend(0); ++i)
      if (rest[i] != item[3])
        depth += rest[i] == item[2] ? 1 : 0;
      else if (--depth == 0)
        return at + i + 1;
    return {};
  }
  if (item[1] == '0') return {};
  const auto& [begin, end] = captures_[item[1] - '1'];
  if (!end || !spend(*end - begin) || !rest.starts_with(subject_.substr(begin, *end - begin))) return {};
  return at + (*end - begin);
}

bool PatternSearch::accepts(size_t at, std::string_view item) {
  if (!spend(item.size()) || at >= subject_.size()) return false;
  const char c = subject_[at];
  if (item[0] == '[') return in_set(c, item);
  return item[0] == '%' ? in_class(c, item[1]) : item[0] == '.' || item[0] == c;
}

}  // namespace cantle::respgate
