#include "lib/client/route_maps.h"

#include <utility>

#include "lib/client/transport/connections.h"
#include "lib/client/transport/hedge.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/metadata_codec.h"

namespace cantle::client {

using base::Code;

constexpr base::Duration kRouteStall = std::chrono::seconds(1);
// Long enough for the metadata servers to be asked in turn: a partition server's map can be a little older.
constexpr base::Duration kFallbackDelay = std::chrono::milliseconds(500);

static io::Task<MapPtr> ask_for_route(Client& client, std::string table, MapPtr best, model::TxnSeq at_least,
                                      base::Instant deadline) {
  co_await io::wait([&client](const io::Wake& wake) { client.servers().refresh(wake); });
  const auto found = [&] { return best && best->txnseq >= at_least; };
  if (found() && at_least.value > 0) co_return best;
  auto& connections = client.connections();
  const auto servers = connections.partition_servers();
  model::RouteRequest request;
  request.table = table;
  request.full = true;
  base::Error last{Code::unavailable, "no partition server is known"};
  Hedge hedge{.servers = servers.size(), .deadline = deadline};
  hedge.ask = [&, params = wire::encode(request)](size_t i, base::Duration left, Hedge::Done done) {
    connections.call(servers[i], {kRpc.route, params, {kLargeReplyTimeout, std::min(left, kRouteStall), true}},
                     std::move(done));
  };
  hedge.settles = [&](size_t, const Hedge::Reply& result) {
    if (!result) {
      // What a server that answered said counts for more than that another did not.
      if (last.code != Code::no_such_table && last.code != Code::denied) last = result.error();
      if (last.code == Code::outcome_unknown) last.code = Code::unavailable;  // the request changes nothing
      return false;
    }
    const auto reply = wire::decode<model::RouteReply>(*result);
    const auto file =
        reply ? wire::decode_whole_map(reply->map) : base::Result<wire::MetadataFile>(base::fail(reply.error()));
    if (file && (!best || file->map->txnseq > best->txnseq)) best = file->map;
    if (!file) last = file.error();
    return file && found();
  };
  hedge.receiving = [&](size_t i) { return connections.receiving(servers[i], Channel::small); };
  (void)co_await ask_hedged(connections.timers(), std::move(hedge));
  if (found()) co_return best;
  co_return base::fail(last);
}

void RouteMaps::fetch(const std::string& table, MapPtr have, model::TxnSeq at_least, base::Duration timeout,
                      Done<MapPtr> done) {
  io::spawn(ask_for_route(*client_, table, std::move(have), at_least, client_->loop().now() + timeout),
            std::move(done));
}

struct FallbackMaps::Race {
  std::string table;
  MapPtr have;
  model::TxnSeq at_least;
  base::Duration timeout;  // of each source
  Done<MapPtr> done;       // null once it has been called
  bool first_failed = false, second_asked = false;
  std::optional<base::Result<MapPtr>> second{};

  void finish(base::Result<MapPtr> map) {
    if (done) std::exchange(done, nullptr)(std::move(map));
  }
};

void FallbackMaps::fetch(const std::string& table, MapPtr have, model::TxnSeq at_least, base::Duration timeout,
                         Done<MapPtr> done) {
  const auto race = std::make_shared<Race>(Race{table, std::move(have), at_least, timeout / 2, std::move(done)});
  timers_.after(first_is_down_ ? base::Duration::zero() : kFallbackDelay, [this, race] { ask_second(race); });
  first_.fetch(table, race->have, at_least, race->timeout, [this, race](base::Result<MapPtr> map) {
    race->first_failed = first_is_down_ = !map && map.error().code == Code::unavailable;
    if (!race->first_failed) return race->finish(std::move(map));
    race->second ? race->finish(*race->second) : ask_second(race);
  });
}

void FallbackMaps::ask_second(const std::shared_ptr<Race>& race) {
  if (!race->done || std::exchange(race->second_asked, true)) return;
  second_.fetch(race->table, race->have, race->at_least, race->timeout, [race](base::Result<MapPtr> map) {
    // Only a new map is worth more than the first source's answer.
    if (race->first_failed || (map && *map != race->have)) return race->finish(std::move(map));
    race->second = std::move(map);
  });
}

}  // namespace cantle::client
