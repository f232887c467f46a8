// ReadBudget: decides whether a read runs on the event loop or on a read thread.
#pragma once

#include "lib/store/host/host.h"

namespace cantle::partd {

class ReadBudget {
 public:
  explicit ReadBudget(host::Host& host) : host_(host) {}

  // Reads on the loop while its turn is young; past that they go to the read threads, so that page faults cost nobody a
  // lease.
  // False: this turn has taken long enough, and for a get, because it waits for the disk: read on a thread.
  bool get_on_loop();
  bool scan_on_loop();
  uint64_t async_reads() const { return async_reads_; }

 private:
  bool turn_is_old();

  host::Host& host_;
  io::Loop& loop_ = host_.loop();
  uint64_t read_turn_ = 0;
  uint32_t turn_reads_ = 0;
  base::Instant turn_began_;
  bool turn_old_ = false, turn_waits_ = false;
  uint64_t disk_waits_ = 0;
  uint64_t async_reads_ = 0;
};

}  // namespace cantle::partd
