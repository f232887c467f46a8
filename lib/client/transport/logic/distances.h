// Distances: the round-trip times from a client to the servers. Pure.
#pragma once

#include <map>
#include <optional>
#include <span>
#include <vector>

#include "lib/common/base/time.h"
#include "lib/common/model/ids.h"

namespace cantle::client {

class Distances {
 public:
  // True if the caller must now probe the server, and then call probed().
  bool start_probe(const model::ServerId& server, base::Instant now);
  // `round_trip` is empty if the probe failed.
  void probed(const model::ServerId& server, base::Instant now, std::optional<base::Duration> round_trip);
  // None of them has been measured, and the first probe of one is in flight.
  bool awaited(std::span<const model::ServerId> servers) const;
  // Nearest first and unmeasured last. Servers about as near as the nearest keep their order, and so share the load.
  void sort(std::span<model::ServerId> servers) const;

 private:
  struct Server {
    std::vector<base::Duration> samples;
    base::Instant due{};
    bool probing = false, failed = false;
  };
  base::Duration distance(const model::ServerId& server) const;

  std::map<model::ServerId, Server> servers_;
};

}  // namespace cantle::client
