// Parsing of the arguments that several commands share, with the error replies of Redis.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "cmd/respgate/commands/command.h"

namespace cantle::respgate {

inline auto refuse(const std::string& text) { return base::fail(base::Code::invalid, "ERR " + text); }
inline auto syntax_error() { return refuse("syntax error"); }
inline auto arity_error(std::string_view name) {
  return refuse("wrong number of arguments for '" + std::string(name) + "' command");
}
inline Reply reply_of(Outcome outcome) { return outcome ? std::move(*outcome) : Reply::error(outcome.error().text); }

std::string lower(std::string_view text);
bool is_word(std::string_view arg, std::string_view lower_case_word);
inline bool is_flush_mode(std::span<const std::string> rest) {
  return rest.empty() || (rest.size() == 1 && (is_word(rest[0], "sync") || is_word(rest[0], "async")));
}
// Redis's glob patterns: *, ?, [a-z], [^a] and backslash.
bool glob_matches(std::string_view pattern, std::string_view text);
base::Status check_pattern(std::string_view pattern);  // limits its length, and with that the time of a match

base::Result<int64_t> integer_arg(std::string_view arg);
// `message` is the error for anything but an integer of at least `least`.
base::Result<int64_t> integer_arg(std::string_view arg, int64_t least, const char* message);
base::Result<int64_t> count_arg(std::string_view arg);      // not negative
base::Result<int64_t> negatable_arg(std::string_view arg);  // not the lowest integer
base::Result<double> score_arg(const std::string& arg);
base::Result<int64_t> checked_sum(int64_t a, int64_t b);
base::Result<std::string> checked_float_sum(long double a, long double b);

// Converts inclusive indexes, which count from the end if negative, to a half-open range within `size`.
struct Slice {
  size_t begin = 0, end = 0;

  size_t size() const { return end - begin; }
  Slice mirrored(size_t total) const { return {total - end, total - begin}; }  // as counted from the other end
};
Slice slice(int64_t start, int64_t stop, size_t size);
// Applies LIMIT to a range. A negative offset selects nothing, and a negative count all the rest.
Slice limit_slice(Slice range, int64_t offset, int64_t count);
// Up to `count` elements at one end.
Slice end_slice(bool front, int64_t count, size_t size);
inline Direction direction_of(bool backward) { return backward ? Direction::backward : Direction::forward; }

// The options of EXPIRE and HEXPIRE.
struct ExpireConditions {
  bool nx = false, xx = false, gt = false, lt = false;

  bool allow(int64_t old_ms, int64_t new_ms) const {
    return old_ms == 0 ? !xx && !gt : !nx && (!gt || new_ms > old_ms) && (!lt || new_ms < old_ms);
  }
};
base::Result<ExpireConditions> expire_conditions(std::span<const std::string> options);

struct MultiPop {
  std::span<const std::string> keys{};
  bool from_front = false;
  int64_t count = 1;
  std::optional<int64_t> timeout_ms{};  // of a blocking command
};
// LMPOP, ZMPOP and their blocking forms: [timeout] numkeys key... END [COUNT count], where END is `front` or `back`.
base::Result<MultiPop> multi_pop_args(const Call& call, std::string_view front, std::string_view back);
// BLPOP and its relatives: key... timeout.
base::Result<MultiPop> blocking_pop_args(const Args& args, bool from_front);

// SCAN and its relatives: cursor [MATCH pattern] [COUNT count] [TYPE type], and NOVALUES or NOSCORES.
struct ScanOptions {
  std::string pattern = "*";
  int64_t count = 10;
  std::optional<std::string> type{};
  bool names_only = false;
};
base::Result<uint64_t> cursor_arg(std::string_view arg);
base::Result<ScanOptions> scan_options(const Args& args, size_t first);

}  // namespace cantle::respgate
