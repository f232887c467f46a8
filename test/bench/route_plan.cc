// Planning one arrival in a cluster of 1,000 servers, as timed by `routegen simulate`.
//
// The result is the planner's median time for 20 arrivals, with 20 racks and without I/O.
#include <cstdlib>
#include <filesystem>

#include "test/bench/bench.h"
#include "test/bench/local_cluster.h"

namespace cantle::bench {
namespace {

void plan_arrivals(Bench& bench) {
  const char* given = std::getenv("CANTLE_BIN");
  const auto bin = given ? given : std::filesystem::read_symlink("/proc/self/exe").parent_path() / "../bin";
  const auto simulate = [&](int buckets) {
    return must("'" + (bin / "routegen").string() + "' simulate --json --servers 1000 --racks 20 --kind arrival" +
                " --events 20 --buckets " + std::to_string(buckets));
  };
  constexpr int kSmall = 65536, kLarge = 1000000;
  const auto small = simulate(kSmall), large = simulate(kLarge);
  const double ms = json_number(small, "plan_ms_median");
  bench.report({"plan an arrival, 65,536 buckets", "ms", ms, "target", 50, 1, Bar::at_most});
  bench.report({"planner memory", "MiB", json_number(small, "peak_rss_mib"), "target", 200, 1, Bar::at_most});
  bench.report({"planned moves", "moves", json_number(small, "moves"), "minimum", json_number(small, "minimum"), 1,
                Bar::at_most});
  bench.report({"plan an arrival, 1,000,000 buckets", "ms", json_number(large, "plan_ms_median"), "linear",
                ms * kLarge / kSmall, 1.5, Bar::at_most});
}

const Register plan_arrivals_bench("route.plan", plan_arrivals);

}  // namespace
}  // namespace cantle::bench
