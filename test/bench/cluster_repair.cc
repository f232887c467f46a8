// The cost of the default scrub on p99 latency, and the traffic of repairing ten records. REPAIR_RECORDS sets the size
// of the table (default: one million).
#include <cstdlib>
#include <string>

#include "test/bench/bench.h"
#include "test/bench/local_cluster.h"

namespace cantle::bench {
namespace {

constexpr uint64_t kDamaged = 10;

uint64_t records() {
  const char* set = std::getenv("REPAIR_RECORDS");
  return set != nullptr ? std::strtoull(set, nullptr, 10) : 1000000;
}

// Keys as partc bench draws them. Ten evenly spaced values start with "MARKED".
void load(const LocalCluster& cluster, const std::string& dir) {
  cluster.tool("zkctl table create t --keyspace range --replication quorum");
  must("awk -v n=" + std::to_string(records()) + " -v step=" + std::to_string(records() / kDamaged) +
       R"( 'BEGIN { for (i = 0; i < n; i++) printf "k%015d\t%s%094d\n", i, i % step ? "normal" : "MARKED", i }' >)" +
       dir + "/in");
  cluster.tool("partc load t --format tsv " + dir + "/in");
  cluster.tool("partc verify t --quick --timeout 5m");
}

void repair_traffic(Bench& bench) {
  const LocalCluster cluster(bench.dir() + "/c", "--mdservers 1 --partd-arg --scrub-rate-kib=0");
  load(cluster, bench.dir());
  const auto index = cluster.data_dir("p1") + "/index/data.mdb";
  must("for at in $(LC_ALL=C grep -aobF MARKED " + index + " | cut -d: -f1); do printf L | dd of=" + index +
       " bs=1 seek=$at conv=notrunc status=none; done");
  const auto result = cluster.tool("partc repair t --json");
  cluster.tool("partc verify t --deep");
  must("test $(grep -c damage-repaired " + bench.dir() + "/c/run/p1.log) -ge " + std::to_string(kDamaged));
  bench.report({"repair of 10 records among " + std::to_string(records()), "bytes", json_number(result, "bytes_sent"),
                "keys and values of the table", json_number(result, "bytes"), 0.01, Bar::at_most});
}

// The short interval keeps the scrubber running; its rate is the default.
void scrub_cost(Bench& bench) {
  const LocalCluster cluster(bench.dir() + "/c", "--mdservers 1 --partd-arg --scrub-interval-seconds=1");
  load(cluster, bench.dir());
  const auto p99 = [&](const std::string& workload) {
    return json_number(cluster.tool("partc bench " + workload + " t --json --duration 2s --in-flight 4 --records " +
                                    std::to_string(records())),
                       "latency_us_p99");
  };
  Samples gets[2], puts[2];
  for (int round = 0; round < bench.rounds(); round++)
    for (const int on : {0, 1}) {
      cluster.local("stop p1 p2 p3");
      cluster.local(on != 0 ? "start p1 p2 p3" : "start p1 p2 p3 -- --scrub-rate-kib=0");
      p99("get");  // warm-up
      gets[on].add(p99("get"));
      puts[on].add(p99("put"));
    }
  bench.report(
      {"get p99 while scrubbing", "us", gets[1].median(), "scrubber off", gets[0].median(), 1.1, Bar::at_most});
  bench.report(
      {"put p99 while scrubbing", "us", puts[1].median(), "scrubber off", puts[0].median(), 1.1, Bar::at_most});
}

const Register traffic_bench("cluster.repair", repair_traffic), scrub_bench("cluster.scrub", scrub_cost);

}  // namespace
}  // namespace cantle::bench
