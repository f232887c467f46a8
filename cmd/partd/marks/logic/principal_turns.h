// PrincipalTurns: keeps one principal from taking all marks by overstating how long it has waited (see PauseBudget).
#pragma once

#include <string>

#include "lib/common/base/time.h"

namespace cantle::proto::marks {

class PrincipalTurns {
 public:
  // The wait that counts for a request: none if its principal took the last mark and another is waiting.
  base::Duration asked(const std::string& principal, base::Duration waited, base::Instant now) {
    if (principal != last_) contested_until_ = now + kRetryPauseMax;
    return now < contested_until_ && principal == last_ ? base::Duration::zero() : waited;
  }

  void taken(const std::string& principal) {
    if (principal != last_) contested_until_ = {};
    last_ = principal;
  }

 private:
  static constexpr base::Duration kRetryPauseMax = std::chrono::seconds(2);  // of a client

  std::string last_;
  base::Instant contested_until_{};
};

}  // namespace cantle::proto::marks
