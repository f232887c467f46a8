// RecordCounter: the progress of a command that works through records, for stderr and for the report of an interrupt.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "cmd/partc/stream.h"
#include "lib/common/daemon/interrupt.h"

namespace cantle::partc {

class RecordCounter {
 public:
  // `action` is a past tense, such as "deleted".
  RecordCounter(bool asked, std::string action) : line_(asked), action_(std::move(action)) {}
  ~RecordCounter() { line_.end(); }
  RecordCounter(const RecordCounter&) = delete;
  RecordCounter& operator=(const RecordCounter&) = delete;

  void add() {
    if (++records_ % kStep == 0) set(records_);
  }
  void set(uint64_t records) {
    const auto count = std::to_string(records) + " records";
    daemon::set_interrupt_progress(action_ + " at least " + count);
    if (line_.due(base::SystemClock().now())) line_.show(action_ + " " + count);
  }
  void hide() { line_.end(); }  // before other output

 private:
  static constexpr uint64_t kStep = 1000;
  Progress line_;
  std::string action_;
  uint64_t records_ = 0;
};

}  // namespace cantle::partc
