// MemoryBudget: the memory that a gateway's running transactions share.
//
// A transaction that does not fit joins a queue. The first in the queue is exempt, so one can always finish. The others
// must free their memory before they wait, so they cannot deadlock.
#pragma once

#include <cstddef>
#include <list>
#include <optional>

namespace cantle::respgate {

class MemoryBudget {
 public:
  // One transaction's part. It must not outlive the budget.
  class Share {
   public:
    explicit Share(MemoryBudget& budget) : budget_(budget) {}
    Share(const Share&) = delete;
    Share& operator=(const Share&) = delete;
    ~Share();

    // False: it does not fit. The share is then empty, but keeps its place in the queue.
    bool resize(size_t bytes);

   private:
    bool may_grow(size_t bytes);

    MemoryBudget& budget_;
    size_t bytes_ = 0;
    std::optional<std::list<const Share*>::iterator> place_;
  };

  explicit MemoryBudget(size_t limit = size_t{128} << 20) : limit_(limit) {}
  size_t used() const { return used_; }
  size_t queued() const { return queue_.size(); }

 private:
  size_t limit_, used_ = 0;
  std::list<const Share*> queue_;
};

}  // namespace cantle::respgate
