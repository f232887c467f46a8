// CommitDelay: decides whether the next transaction on busy keys waits briefly for more jobs.
//
// A commit across partitions costs nearly the same for one job as for several. Clients that send their next command as
// soon as they have a reply would otherwise alternate, each missing the other's commit. With many clients, it waits for
// only half of them, so that the other half can work during the commit. On contended keys it waits for all, because
// another gateway takes its turn meanwhile.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace cantle::respgate {

class CommitDelay {
 public:
  // A transaction of `answered` jobs has ended. True: wait until arrived() or timed_out() returns true.
  bool begin(size_t answered, size_t waiting, bool contended = false) {
    const size_t clients = answered + waiting, wanted = std::max<size_t>(2, contended ? clients : clients / 2);
    contended_ = contended;
    useful_ = false;
    ++round_;
    wanted_ = ++streak_ > kStreakMin && clients >= wanted && waiting < wanted ? wanted : 0;
    return wanted_ != 0;
  }
  uint64_t round() const { return round_; }

  bool arrived(size_t waiting) {
    useful_ = contended_;
    if (wanted_ == 0 || waiting < wanted_) return false;
    wanted_ = 0;
    return true;
  }
  bool timed_out(uint64_t of_round) {
    if (wanted_ == 0 || of_round != round_) return false;
    wanted_ = 0;
    if (!useful_) streak_ = 0;
    return true;
  }

 private:
  static constexpr size_t kStreakMin = 2;

  uint64_t round_ = 0;
  size_t streak_ = 0;  // consecutive transactions since the last useless wait
  size_t wanted_ = 0;  // 0: not waiting
  bool contended_ = false, useful_ = false;
};

}  // namespace cantle::respgate
