// WritePath: passes writes to a Leader as cmd/partd/quorum/writes.cc does.
#pragma once

#include <functional>

#include "cmd/partd/quorum/logic/quorum_leader.h"

namespace cantle::proto::quorum {

struct WritePath {
  void write(Leader& leader, base::Instant now, RequestId request, size_t bytes, base::Instant deadline,
             Effects& out) const {
    if (const auto slot = leader.admit(now, request, bytes, deadline, out)) leader.place(*slot, judge(*slot), out);
  }
  void flush(Leader& leader, base::Instant now, Effects& out, uint32_t min_records = 0) const {
    admit_waiting(leader, now, out);
    leader.flush(now, min_records, out);
  }
  void tick(Leader& leader, base::Instant now, Effects& out) const {
    admit_waiting(leader, now, out);
    leader.tick(now, out);
  }
  void admit_waiting(Leader& leader, base::Instant now, Effects& out) const {
    if (!leader.has_waiting()) return;
    while (const auto slot = leader.admit_waiting(now, out)) leader.place(*slot, judge(*slot), out);
  }

  std::function<Judged(const WriteSlot&)> judge = [](const WriteSlot&) { return Judged{1, 100, {}, true}; };
};

}  // namespace cantle::proto::quorum
