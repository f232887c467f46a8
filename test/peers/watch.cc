#include "test/peers/watch.h"

#include <sys/resource.h>

#include <atomic>
#include <deque>
#include <thread>

#include "lib/client/endpoints/endpoints.h"
#include "lib/client/watch/watch.h"
#include "lib/common/io/loop.h"
#include "test/peers/protocols.h"
#include "test/peers/servers.h"

namespace cantle::peers {
namespace {

constexpr size_t kIdleWatchers = 500;
constexpr double kLatencyPutsPerSecond = 200;
constexpr double kWatchStartSeconds = 30;

// Shared between the benchmark and a watching thread.
struct Watching {
  std::atomic<size_t> synced = 0, events = 0;
  std::vector<double> arrivals;  // read it after the thread has ended
  void arrived() {
    arrivals.push_back(bench::now_s());
    events++;
  }
};

// One production client, with its own connections, per prefix.
void watch_cantle(const std::stop_token& stop, uint16_t port, const std::string& table,
                  const std::vector<std::string>& prefixes, Watching& state) {
  io::Loop loop;
  client::Endpoints endpoints(loop, client::parse_endpoints({"127.0.0.1:" + std::to_string(port)}).value(), {});
  std::deque<client::Client> clients;
  std::deque<client::Watch> watches;
  const auto consume = [&](size_t i) {
    for (auto next = watches[i].next(); !next || *next; next = watches[i].next()) {
      if (!next) give_up("watch: " + to_string(next.error()));
      if ((*next)->is_change()) state.arrived();
      if ((*next)->type == model::WatchEvent::Type::synced) state.synced++;
    }
  };
  for (const auto& prefix : prefixes)
    watches.emplace_back(clients.emplace_back(loop, endpoints, endpoints, client::ClientOptions{}), table,
                         model::WatchOptions{.prefix = prefix}, std::bind_front(consume, watches.size()));
  const std::stop_callback end(stop, [&loop] { loop.post([&loop] { loop.stop(); }); });
  loop.run();
}

void watch_etcd(const std::stop_token& stop, uint16_t port, Watching& state) {
  Plan plan;
  plan.port = port;
  plan.protocol = etcd_watch_protocol([&state] { state.synced++; }, [&state] { state.arrived(); });
  plan.until = [&stop] { return stop.stop_requested(); };
  if (const auto outcome = load(plan); !outcome.error.empty()) give_up("etcd watch: " + outcome.error);
}

Plan put_plan(uint16_t port, MakeProtocol protocol, double seconds) {
  Plan plan;
  plan.port = port;
  plan.protocol = std::move(protocol);
  plan.seconds = seconds;
  return plan;
}

double put_rate(const Plan& plan) {
  const auto outcome = load(plan);
  if (!outcome.error.empty()) give_up("put: " + outcome.error);
  return outcome.per_second;
}

// Puts are sequential and the only changes, so the nth event belongs to the nth put.
void measure_latency(Plan plan, const std::function<void(const std::stop_token&, Watching&)>& watch,
                     bench::Samples& latency_us) {
  Watching state;
  std::vector<double> sent;
  {
    const std::jthread watcher(watch, std::ref(state));
    wait_until("the watch", kWatchStartSeconds, [&] { return state.synced == 1; });
    plan.each_second = kLatencyPutsPerSecond;
    plan.count = static_cast<uint64_t>(plan.seconds * kLatencyPutsPerSecond) + 1;
    plan.next = [&sent] {
      sent.push_back(bench::now_s());
      return Step{Op::put, sent.size()};
    };
    put_rate(plan);
    wait_until("one event per put", kWatchStartSeconds, [&] { return state.events == sent.size(); });
  }
  for (size_t i = 0; i < sent.size(); i++) latency_us.add((state.arrivals[i] - sent[i]) * 1e6);
}

void compare_latency(Cantle& cantle, const std::string& dir, int rounds, double seconds, bench::Bench& report) {
  const Etcd etcd(dir);
  cantle.create("latency", 3);
  bench::Samples ours, theirs;
  for (int round = 0; round < rounds; round++) {
    const auto port = cantle.leader("latency").port, etcd_port = etcd.leader();
    measure_latency(
        put_plan(port, cantle_protocol("latency"), seconds),
        [port](const auto& stop, auto& state) { watch_cantle(stop, port, "latency", {"k"}, state); }, ours);
    measure_latency(
        put_plan(etcd_port, etcd_protocol(), seconds),
        [etcd_port](const auto& stop, auto& state) { watch_etcd(stop, etcd_port, state); }, theirs);
  }
  report.report({"put to event, p50", "us", ours.median(), "etcd", theirs.median(), 0.5, bench::Bar::at_most});
  report.report({"put to event, p99", "us", ours.quantile(0.99), "etcd", theirs.quantile(0.99)});
}

// Each measurement has a new table, because a server keeps caching the changes of a table that was recently watched.
double rate_with_watchers(Cantle& cantle, const std::string& table, size_t watchers, double seconds) {
  cantle.create(table, 3);
  auto plan = put_plan(cantle.leader(table).port, cantle_protocol(table), seconds);
  plan.connections = 64;
  std::vector<std::string> prefixes(watchers);
  for (size_t i = 0; i < watchers; i++) {
    append_key(prefixes[i], i * kKeys / watchers);
    prefixes[i].back() = 'x';
  }
  Watching state;
  const std::jthread watcher(watch_cantle, plan.port, table, prefixes, std::ref(state));
  wait_until("the idle watches", kWatchStartSeconds, [&] { return state.synced == watchers; });
  return put_rate(plan);
}

}  // namespace

void run_watch(int rounds, double seconds, const std::string& dir, bench::Bench& report) {
  if (rlimit files{}; ::getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &files);
  }
  Cantle cantle(dir, "--tcp-only");
  compare_latency(cantle, dir, rounds, seconds, report);
  bench::Samples with, without;
  for (int run = 0; run < 2 * rounds; run++) {
    const bool watched = run % 4 == 1 || run % 4 == 2;
    const auto rate = rate_with_watchers(cantle, "idle" + std::to_string(run), watched ? kIdleWatchers : 0, seconds);
    (watched ? with : without).add(rate);
  }
  report.report({"put 64x1, 500 idle watchers", "1/s", with.median(), "no watchers", without.median(), 0.9,
                 bench::Bar::at_least});
}

}  // namespace cantle::peers
