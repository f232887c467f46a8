// Writes: decodes clients' writes and passes them to the push or quorum side once the map is recent enough.
#pragma once

#include "cmd/partd/requests/parked_requests.h"
#include "cmd/partd/tombstones/horizon_guard.h"

namespace cantle::partd {

class Writes {
 public:
  Writes(io::Loop& loop, const Tables& tables, ParkedRequests& parked, PushHost& push, Quorum& quorum,
         const HorizonGuard& guard)
      : loop_(loop), tables_(tables), parked_(parked), push_(push), quorum_(quorum), guard_(guard) {}

  void add_handlers(rpc::Server& server);
  uint64_t count() const { return count_; }

 private:
  using DecodeWrite = base::Result<wire::WriteRequest> (*)(std::string_view params);
  void decode_write(std::string_view method, DecodeWrite decode, const rpc::Call& call, rpc::Responder responder);
  void write(wire::WriteRequest& request, std::string_view method, DecodeWrite decode, rpc::Responder responder,
             bool parked = false);
  base::Status check_expiry(const wire::WriteRequest& request) const;

  io::Loop& loop_;
  const Tables& tables_;
  ParkedRequests& parked_;
  PushHost& push_;
  Quorum& quorum_;
  const HorizonGuard& guard_;
  uint64_t count_ = 0;
};

}  // namespace cantle::partd
