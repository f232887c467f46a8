// Replaces one of three servers, with the same records in 4, 1,024 and 4,096 partitions.
//
// `bench cluster.rebalance` times `zkctl node replace` for 500,000 scattered records of 512 bytes, with `move_rate` 0.
// The baseline is `redis-cli --cluster reshard` between two Redis 7.0 primaries with `appendfsync always`. With four
// partitions, a quorum move only copies the log; with many, it builds the index from snapshots, and installing maps and
// journaling replica lists become major costs. Latency is for 2,000 puts per second on 1,024 partitions at the default
// `move_rate`, which is too high to protect two cores. Idle figures are for 4,096 partitions.
#include <unistd.h>

#include <cstdio>
#include <fstream>
#include <string>

#include "test/bench/bench.h"
#include "test/bench/local_cluster.h"

namespace cantle::bench {
namespace {

constexpr uint64_t kMovedRecords = 500000, kMovedValue = 512;
constexpr double kMovedMib = kMovedRecords * (16.0 + kMovedValue) / (1 << 20);

// The keys of partc bench.
std::string moved_key(uint64_t i) {
  const auto digits = std::to_string(i);
  return "k" + std::string(15 - digits.size(), '0') + digits;
}

// In scattered order, so that the partitions' records interleave in the journal.
void write_moved_records(const std::string& path) {
  std::ofstream out(path);
  const std::string value(kMovedValue, 'v');
  for (uint64_t i = 0; i < kMovedRecords; i++) out << moved_key(i * 309017 % kMovedRecords) << '\t' << value << '\n';
}

class MovedTable {
 public:
  MovedTable(Bench& bench, const std::string& kind, uint64_t partitions)
      : bench_(bench),
        name_(kind + ", " + std::to_string(partitions) + " partitions: "),
        cluster_(bench.dir() + "/c", "--servers 4 --mdservers 1") {
    std::ofstream points(bench.dir() + "/points");
    for (uint64_t i = 1; i < partitions; i++) points << moved_key(i * kMovedRecords / partitions) << '\n';
    points.close();
    cluster_.tool("zkctl table create t --servers p1,p2,p3 --timeout 90s --replication " + kind + " --points " +
                  bench.dir() + "/points && partc load t " + bench.dir() + "/records --format tsv");
    verify();
  }
  const std::string& name() const { return name_; }

  // Seconds, without a throttle.
  double replace() {
    cluster_.tool("zkctl table set t move_rate 0");
    const double read_before = process_number("p4", "/^rchar/ {print $2}", "io"), begun = now_s();
    cluster_.tool("zkctl node replace p3 p4 --timeout 300s");
    const double seconds = now_s() - begun;
    const double received = (process_number("p4", "/^rchar/ {print $2}", "io") - read_before) / (1 << 20);
    verify();
    bench_.report({name_ + "read by the target", "MiB", received, "keys and values", kMovedMib, 1.2, Bar::at_most});
    return seconds;
  }

  void report_idle() {
    constexpr int kSeconds = 10;
    const auto ticks = [&](const char* daemon) { return process_number(daemon, "{print $14 + $15}", "stat"); };
    ::sleep(kSeconds);
    const std::pair<const char*, double> before[] = {{"p1", ticks("p1")}, {"r1", ticks("r1")}, {"m1", ticks("m1")}};
    ::sleep(kSeconds);
    for (const auto& [daemon, then] : before) {
      const double percent = (ticks(daemon) - then) * 100 / static_cast<double>(::sysconf(_SC_CLK_TCK) * kSeconds);
      bench_.report({name_ + "idle " + daemon, "% CPU", percent, "target", 5, 1, Bar::at_most});
      bench_.report(
          {name_ + "RssAnon " + daemon, "MiB", cluster_.rss_anon_mib(daemon), "target", 200, 1, Bar::at_most});
    }
  }

  void report_latency() {
    const auto p99_during = [&](const std::string& command) {
      return json_number(cluster_.tool("partc bench put t --records 500000 --key-size 16 --value-size 512 --rate 2000"
                                       " --connections 16 --duration 300s --json & load=$!; " +
                                       command + " >&2; moved=$?; kill -INT $load; wait $load; exit $moved"),
                         "latency_us_p99");
    };
    const double before = p99_during("sleep 5"), during = p99_during("zkctl node replace p3 p4 --timeout 300s");
    bench_.report({name_ + "put p99 during the move", "us", during, "before", before, 2, Bar::at_most});
  }

 private:
  void verify() { cluster_.tool("partc verify t --quick --timeout 120s && sync"); }
  double process_number(const char* daemon, const std::string& awk, const std::string& file) {
    return std::stod(must("awk '" + awk + "' /proc/" + std::to_string(cluster_.pid(daemon)) + "/" + file));
  }

  Bench& bench_;
  std::string name_;
  LocalCluster cluster_;
};

void rebalance_rates(Bench& bench) {
  write_moved_records(bench.dir() + "/records");
  double redis = 0, reference = 0;
  if (run("command -v redis-server").status == 0)
    redis = kMovedMib / std::stod(must("test/bench/redis_reshard.sh " + bench.dir()));
  else
    std::puts("redis-server is not installed (make peers-deps): no comparison with Redis Cluster");
  for (const std::string kind : {"quorum", "push"}) {
    const double few = MovedTable(bench, kind, 4).replace();
    if (kind == "quorum") reference = kMovedMib / few;
    for (const uint64_t partitions : {1024, 4096}) {
      MovedTable table(bench, kind, partitions);
      if (partitions == 4096) table.report_idle();
      const double seconds = table.replace(), rate = kMovedMib / seconds;
      const auto what = table.name() + "move";
      bench.report({what, "s", seconds, "4 partitions", few, 4, partitions == 1024 ? Bar::at_most : Bar::shown});
      bench.report({what, "MiB/s", rate, "quorum, 4 partitions", reference, 0.5, Bar::at_least});
      if (redis > 0) bench.report({what, "MiB/s", rate, "Redis Cluster", redis, 3, Bar::at_least});
    }
  }
}

void rebalance_latency(Bench& bench) {
  write_moved_records(bench.dir() + "/records");
  for (const auto* kind : {"quorum", "push"}) MovedTable(bench, kind, 1024).report_latency();
}

const Register rebalance_rates_bench("cluster.rebalance_rates", rebalance_rates);
const Register rebalance_latency_bench("cluster.rebalance_latency", rebalance_latency);

}  // namespace
}  // namespace cantle::bench
