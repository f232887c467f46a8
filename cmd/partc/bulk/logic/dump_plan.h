// DumpPlan: decides how a dump that has printed nothing continues after an error. Pure.
//
// Invariant: the dump ends. A step either follows new records and keeps them, or counts toward kDumpSetbacksMax.
#pragma once

#include <cstdint>

#include "lib/common/base/retryable.h"

namespace cantle::partc {

constexpr unsigned kDumpSetbacksMax = 16;

class DumpPlan {
 public:
  enum class Step : uint8_t { resume, start_over, fail };
  struct Pass {
    bool has_new_records = false;
    bool can_resume = false;  // a watch can bring the records so far to a later instant
  };

  // An outage without new records is final, because the scan has already retried for its timeout.
  Step read_failed(base::Code code, const Pass& pass) {
    if (code != base::Code::snapshot_too_old && !(base::is_retryable(code) && pass.has_new_records)) return Step::fail;
    if (!pass.can_resume) return setback(Step::start_over);
    return pass.has_new_records ? Step::resume : setback(Step::resume);
  }
  // The changes between two instants could not be read. A new pass needs none.
  Step changes_failed() { return setback(Step::start_over); }

 private:
  Step setback(Step step) { return ++setbacks_ <= kDumpSetbacksMax ? step : Step::fail; }

  unsigned setbacks_ = 0;
};

}  // namespace cantle::partc
