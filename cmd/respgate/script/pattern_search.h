// PatternSearch: a trial run of a Lua 5.1 pattern that counts its steps and gives up at a limit.
//
// Lua's own matcher backtracks and cannot be interrupted. This one tries the same alternatives in the same order, so a
// search that ends here also ends there. It reports no errors: what it finds with a malformed pattern is meaningless.
// It recurses once for each of the characters ?*+-() in the pattern.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string_view>

namespace cantle::respgate {

class PatternSearch {
 public:
  // As in Lua, the pattern ends at its first zero byte. `may_anchor`: a leading ^ is an anchor.
  PatternSearch(std::string_view subject, std::string_view pattern, bool may_anchor, uint64_t steps_max);

  // The end of the first match that begins at `from` or later.
  std::optional<size_t> find(size_t from);
  // Finds up to `count` matches as string.gsub does. Each costs as much as reading `replacement_bytes`.
  void find_all(int64_t count, size_t replacement_bytes);
  uint64_t steps() const { return steps_; }  // more than steps_max if it gave up

 private:
  static constexpr unsigned kCapturesMax = 32;
  using End = std::optional<size_t>;
  struct Captures {
    unsigned count = 0;
    uint32_t open = 0;  // one bit per capture
  };
  struct Capture {
    size_t begin = 0;
    End end{};  // none for a position capture
  };

  bool spend(size_t bytes);
  End match(size_t at, std::string_view pattern, Captures captures);
  End match_capture(size_t at, std::string_view pattern, Captures captures);
  End match_repeated(size_t at, std::string_view item, std::string_view rest, Captures captures);
  End match_escape(size_t at, std::string_view item);
  bool accepts(size_t at, std::string_view item);

  std::string_view subject_, pattern_;
  bool anchored_;
  uint64_t steps_max_, steps_ = 0;
  size_t begin_ = 0;  // of the last match
  std::array<Capture, kCapturesMax> captures_{};
};

}  // namespace cantle::respgate
