// RouteMaps: maps from any partition server (`route`, full), one after the other: what is left when no metadata
// server answers.
//
// Invariants
//   * A map below `at_least` is not an answer. no_such_table only when a server said so and none had the table.
// Ownership: attach() the client before the first fetch; dies before or with it.
#pragma once

#include "lib/client/client.h"
#include "lib/common/coord/timers.h"

namespace cantle::client {

class RouteMaps final : public MapSource {
 public:
  void attach(Client& client) { client_ = &client; }
  void fetch(const std::string& table, MapPtr have, model::TxnSeq at_least, base::Duration timeout,
             Done<MapPtr> done) override;

 private:
  Client* client_ = nullptr;
};

// Asks `first`, and `second` when the first is unavailable or has not learnt of `at_least`.
class FallbackMaps final : public MapSource {
 public:
  // Also asks `second` when the first is slow. `timers` must be destroyed with this object.
  FallbackMaps(MapSource& first, MapSource& second, coord::Timers& timers)
      : first_(first), second_(second), timers_(timers) {}
  void fetch(const std::string& table, MapPtr have, model::TxnSeq at_least, base::Duration timeout,
             Done<MapPtr> done) override;

 private:
  struct Race;
  void ask_second(const std::shared_ptr<Race>& race);

  MapSource& first_;
  MapSource& second_;
  coord::Timers& timers_;
  bool first_is_down_ = false;
};

}  // namespace cantle::client
