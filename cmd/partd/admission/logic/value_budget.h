// ValueBudget: limits the stored values that requests have read and not yet returned.
//
// A request is admitted by its own size, but a request of 50 bytes can read a megabyte and then wait for a commit, a
// lock or another server. So code that keeps a value past the current call charges it to the request's Hold, and code
// that replies at once calls admit_reply(). Until limit() is called, everything is admitted and nothing is counted.
//
// Threads: the loop's. A Hold may outlive the budget.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "cmd/partd/admission/logic/memory_plan.h"
#include "lib/common/base/result.h"

namespace cantle::proto::admission {

class ValueBudget {
 public:
  // The values that one request keeps. They count until it is released or destroyed.
  class Hold {
   public:
    Hold() = default;
    Hold(Hold&& other) noexcept : total_(std::move(other.total_)), bytes_(std::exchange(other.bytes_, 0)) {}
    Hold& operator=(Hold&&) = delete;
    ~Hold() { release(); }
    void release() {
      if (bytes_ != 0) *total_ -= std::exchange(bytes_, 0);
    }

   private:
    friend class ValueBudget;
    std::shared_ptr<uint64_t> total_;
    uint64_t bytes_ = 0;
  };
  // Fails if `share_is_full`, or if the server lacks memory for another reason.
  using Check = std::function<base::Status(bool share_is_full)>;

  void limit(uint64_t share, Check check) {
    share_ = share;
    check_ = std::move(check);
  }

  base::Status admit_reply(uint64_t bytes) const {
    return check_ && bytes >= kLargeReplyBytes ? check_(false) : base::ok();
  }
  // Charges values that have been read. On failure the caller must drop them. A request that already holds some may
  // use the whole share, and others only half, or requests that read in several steps might never finish.
  base::Status take(Hold& hold, uint64_t bytes) {
    if (!counts(bytes)) return base::ok();
    TRY(check_(*held_ >= (hold.bytes_ != 0 ? share_ : share_ / 2)));
    charge(hold, bytes);
    return base::ok();
  }
  // For a step that cannot be refused once it has read its values: admit_step() before it, and charge() after it.
  base::Status admit_step() const { return check_ ? check_(*held_ >= share_) : base::ok(); }
  void charge(Hold& hold, uint64_t bytes) {
    if (!counts(bytes)) return;
    hold.total_ = held_;
    hold.bytes_ += bytes;
    *held_ += bytes;
    charged_ += bytes;
  }

  uint64_t charged() const { return charged_; }  // since the start

 private:
  bool counts(uint64_t bytes) const { return bytes > kRequestBytes && check_; }

  uint64_t share_ = 0, charged_ = 0;
  Check check_;
  std::shared_ptr<uint64_t> held_ = std::make_shared<uint64_t>(0);
};

}  // namespace cantle::proto::admission
