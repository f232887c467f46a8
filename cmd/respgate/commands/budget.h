// Budget: accounts for the time and temporary memory of one command, so that a long loop lets other clients run and
// stops at the transaction's limits. step() and hold() may suspend or throw, as View's accessors do.
#pragma once

#include <cstddef>

#include "cmd/respgate/data/view.h"

namespace cantle::respgate {

class Budget {
 public:
  explicit Budget(View& view) : view_(view) {}
  Budget(const Budget&) = delete;
  Budget& operator=(const Budget&) = delete;
  ~Budget() { release(held_); }

  // Counts the work on one element of this size.
  void step(size_t bytes = 0) {
    work_ += kElementWork + bytes;
    if (work_ < kWorkPerCheck) return;
    work_ = 0;
    view_.check_time();
  }
  // Counts memory until it is released or the command ends.
  void hold(size_t bytes) {
    held_ += bytes;
    view_.charge(bytes);
    step(bytes);
  }
  void release(size_t bytes) {
    held_ -= bytes;
    view_.release(bytes);
  }

 private:
  static constexpr size_t kElementWork = 128, kWorkPerCheck = size_t{64} << 10;

  View& view_;
  size_t work_ = 0, held_ = 0;
};

}  // namespace cantle::respgate
