// Meter: the progress line of one phase of a backup or restore.
#pragma once

#include <unistd.h>

#include <string>

#include "lib/common/base/time.h"
#include "lib/common/daemon/interrupt.h"
#include "lib/common/daemon/progress.h"

namespace cantle::backup {

class Meter {
 public:
  // `total` is 0 if unknown.
  Meter(bool asked, std::string phase, uint64_t total, std::string unit = "records")
      : line_(asked), phase_(std::move(phase)), unit_(std::move(unit)), total_(total) {}
  ~Meter() {
    if (line_.on()) show();
    line_.end();
  }
  Meter(const Meter&) = delete;
  Meter& operator=(const Meter&) = delete;

  void count() {
    if (++records_ % 64 == 0 && line_.due(base::SystemClock().now())) show();
    if (records_ % 1000 == 0) daemon::set_interrupt_progress(text());
  }
  // count() for slow steps, such as tables. On a terminal it always prints, because an inner meter erases the line.
  void step() {
    records_++;
    if (line_.due(base::SystemClock().now()) || ::isatty(STDERR_FILENO) != 0) show();
    daemon::set_interrupt_progress(text());
  }

 private:
  void show() { line_.show(text()); }
  std::string text() const {
    return phase_ + " " + std::to_string(records_) + (total_ != 0 ? " of " + std::to_string(total_) : "") + " " + unit_;
  }

  daemon::Progress line_;
  std::string phase_, unit_;
  uint64_t total_, records_ = 0;
};

}  // namespace cantle::backup
