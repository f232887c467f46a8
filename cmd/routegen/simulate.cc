// routegen simulate: runs the planner over a random history of events, without a cluster.
#include <sys/resource.h>

#include <algorithm>
#include <optional>

#include "cmd/routegen/commands.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/time.h"
#include "lib/control/route/planner.h"

namespace cantle::routegen {
namespace {

class History {
 public:
  struct Event {
    std::string kind, server;
  };

  explicit History(const SimulateFlags& flags) : flags_(flags), random_(flags.seed) {
    for (uint32_t i = 0; i < flags.servers; ++i) arrive();
  }
  const std::vector<route::Server>& servers() const { return servers_; }

  Event next() {
    std::vector<route::Server*> members;
    for (auto& s : servers_)
      if (!s.dead) members.push_back(&s);
    auto kind = flags_.kind;
    if (kind == "mixed") kind = std::array{"arrival", "departure", "weight"}[random_.below(3)];
    if (kind == "departure" && members.size() == flags_.replicas) kind = "arrival";
    if (kind == "arrival" && members.size() == route::kServersMax) kind = "departure";
    if (kind == "arrival") return {kind, arrive()};
    auto& server = *members[random_.below(members.size())];
    if (kind == "departure")
      server.dead = true;
    else
      server.weight = 50 + static_cast<uint32_t>(random_.below(151));
    return {kind, server.id.name};
  }

 private:
  // Reuses the position of a departed server, which holds nothing by now.
  std::string arrive() {
    auto it = std::find_if(servers_.begin(), servers_.end(), [](const auto& s) { return s.dead; });
    if (it == servers_.end()) it = servers_.emplace(it);
    *it = {.id = {"p" + std::to_string(++arrivals_)}};
    it->number = arrivals_;
    if (flags_.racks > 0) it->rack = std::to_string((it - servers_.begin()) % flags_.racks);
    return it->id.name;
  }

  const SimulateFlags& flags_;
  base::SeededRandom random_;
  std::vector<route::Server> servers_;
  uint32_t arrivals_ = 0;
};

// The most replicas by which any server misses its rounded share.
int64_t imbalance(const route::Table& routes, const std::vector<route::Server>& servers) {
  const auto shares = route::Topology(servers, routes.width).shares(routes.size());
  const auto load = route::tally(routes.cells, servers.size());
  int64_t worst = 0;
  for (size_t s = 0; s < servers.size(); ++s) worst = std::max(worst, shares[s].distance(load[s]));
  return worst;
}

std::string table_hash(const route::Table& routes) {
  std::string bytes;
  for (const auto* list : {&routes.cells, &routes.leaders})
    for (const auto s : *list) base::put_u32_be(bytes, s);
  return base::to_hex(base::hash128(bytes));
}

}  // namespace

base::Result<int> simulate(const daemon::GlobalFlags& global, const SimulateFlags& flags) {
  if (flags.servers < flags.replicas) return base::fail(base::Code::usage, "--servers must be at least --replicas");
  const route::Policy policy{
      .replicas = flags.replicas, .placement = route::placement_named(flags.placement), .seed = flags.seed};
  History history(flags);
  auto routes = route::plan(route::Table(flags.buckets, 0), history.servers(), policy).table;
  std::optional<daemon::Printer> rows;
  if (flags.each)
    rows.emplace(global.format,
                 std::vector<std::string>{"event", "server", "moves", "minimum", "imbalance", "plan_ms"});
  base::SystemClock clock;
  std::vector<double> times;
  int64_t moves = 0, minimum = 0, worst = 0;
  for (uint32_t i = 0; i < flags.events; ++i) {
    const auto event = history.next();
    const auto began = clock.now();
    auto next = route::plan(routes, history.servers(), policy);
    times.push_back(std::chrono::duration<double, std::milli>(clock.now() - began).count());
    routes = std::move(next.table);
    const auto off = imbalance(routes, history.servers());
    moves += next.copies;
    minimum += next.minimum;
    worst = std::max(worst, off);
    if (rows) rows->row({event.kind, event.server, next.copies, next.minimum, off, times.back()});
  }
  if (rows) return daemon::kExitDone;
  std::sort(times.begin(), times.end());
  rusage usage{};
  ::getrusage(RUSAGE_SELF, &usage);
  daemon::print_object(global.format, {{"buckets", flags.buckets},
                                       {"events", flags.events},
                                       {"moves", moves},
                                       {"minimum", minimum},
                                       {"imbalance", worst},
                                       {"plan_ms_median", times[times.size() / 2]},
                                       {"plan_ms_max", times.back()},
                                       {"peak_rss_mib", usage.ru_maxrss / 1024},
                                       {"table_hash", table_hash(routes)}});
  return daemon::kExitDone;
}

}  // namespace cantle::routegen
