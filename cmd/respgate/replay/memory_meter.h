// MemoryMeter: counts what a replay creates, and checks the process's memory after each MiB of it.
//
// The size of the input says little, because a short command can copy a large value. The counts are estimates, so they
// decide only when to check.
#pragma once

#include <cstddef>
#include <functional>
#include <utility>

#include "lib/common/base/result.h"

namespace cantle::respgate::replay {

class MemoryMeter {
 public:
  using Check = std::function<base::Status(size_t planned_bytes)>;

  void set_check(Check check) { check_ = std::move(check); }  // null: no limit

  // Counts a step that has created `bytes`, and is about to create `planned_bytes`. False: see status().
  bool add(size_t bytes, size_t planned_bytes = 0) {
    unchecked_ += kStepBytes + bytes + planned_bytes;
    if (check_ && status_ && unchecked_ >= kBytesPerCheck) {
      unchecked_ = 0;
      status_ = check_(planned_bytes);
    }
    return status_.has_value();
  }
  const base::Status& status() const { return status_; }  // a failure is permanent

 private:
  static constexpr size_t kBytesPerCheck = size_t{1} << 20;
  static constexpr size_t kStepBytes = 512;  // for what the estimates leave out

  Check check_;
  base::Status status_ = base::ok();
  size_t unchecked_ = kBytesPerCheck;
};

}  // namespace cantle::respgate::replay
