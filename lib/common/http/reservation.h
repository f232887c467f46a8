// Reservation: one request's share of a server's capacity. It lasts as long as the handler keeps the request, even if
// the client has disconnected.
#pragma once

#include <cstddef>
#include <memory>

namespace cantle::http {

struct Usage {
  size_t requests = 0, bytes = 0;
};

class Reservation {
 public:
  Reservation(std::shared_ptr<Usage> usage, size_t bytes) : usage_(std::move(usage)), bytes_(bytes) {
    ++usage_->requests;
    usage_->bytes += bytes_;
  }
  ~Reservation() {
    --usage_->requests;
    usage_->bytes -= bytes_;
  }
  Reservation(const Reservation&) = delete;
  Reservation& operator=(const Reservation&) = delete;

 private:
  std::shared_ptr<Usage> usage_;
  size_t bytes_;
};

}  // namespace cantle::http
