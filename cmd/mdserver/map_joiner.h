// MapJoiner: makes this server store the maps that have fewer metadata servers than --map-copies.
//
// Of the running servers that lack a map, the one with the lowest ID joins. No server is ever removed.
#pragma once

#include "cmd/mdserver/meta/service.h"
#include "lib/common/io/timer.h"

namespace cantle::mdserver {

class MapJoiner {
 public:
  MapJoiner(io::Loop& loop, meta::Host& host, meta::Service& service, size_t copies);

 private:
  bool is_next(const model::TableConfig& config) const;
  void poll();

  meta::Host& host_;
  meta::Service& service_;
  size_t copies_;
  std::set<std::string> joining_;
  io::Timer timer_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::mdserver
