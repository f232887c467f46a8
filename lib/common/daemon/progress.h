// Progress: a status line on stderr. On a terminal it is rewritten every second. Elsewhere it appears only if
// requested, as a new line every ten seconds.
#pragma once

#include <unistd.h>

#include <cstdio>
#include <string>

#include "lib/common/base/time.h"

namespace cantle::daemon {

class Progress {
 public:
  explicit Progress(bool asked) : terminal_(::isatty(STDERR_FILENO) != 0), on_(asked || terminal_) {}

  bool on() const { return on_; }
  bool due(base::Instant now) {
    if (!on_ || now < next_) return false;
    next_ = now + std::chrono::seconds(terminal_ ? 1 : 10);
    return true;
  }
  void show(const std::string& line) {
    (void)std::fprintf(stderr, terminal_ ? "\r\033[K%s" : "%s\n", line.c_str());
    (void)std::fflush(stderr);
    shown_ = true;
  }
  void end() {
    if (shown_ && terminal_) (void)std::fputs("\r\033[K", stderr);
    shown_ = false;
  }

 private:
  bool terminal_, on_, shown_ = false;
  base::Instant next_;
};

}  // namespace cantle::daemon
