// The cost of traffic between servers to clients: puts during a catch-up, and majority gets of a push table.
#include <string>

#include "test/bench/bench.h"
#include "test/bench/local_cluster.h"

namespace cantle::bench {
namespace {

double put_p50_us(const LocalCluster& cluster, const std::string& table) {
  return json_number(cluster.tool("partc bench put " + table + " --connections 16 --rate 2000 --duration 2s --json"),
                     "latency_us_p50");
}

// The second measurement starts with the follower, and 1 GiB keeps it behind for longer than that.
void puts_during_catch_up(Bench& bench) {
  Samples before, during;
  for (int round = 0; round < bench.rounds(); ++round) {
    const LocalCluster cluster(bench.dir() + "/c" + std::to_string(round),
                               "--servers 3 --mdservers 1 --partd-arg --retention-mib=4096");
    cluster.tool("zkctl table create q --keyspace range --replication quorum --replicas 3 >&2");
    cluster.tool("partc put q first record --timeout 30s");
    before.add(put_p50_us(cluster, "q"));
    const std::string record = cluster.tool("zkctl cat distribution/1_q/regions/1/government");
    const size_t id = record.find("leader: ") + 8;
    const bool p3_leads = record.find("/p3/" + record.substr(id, record.find('\n', id) - id)) != std::string::npos;
    const std::string follower = p3_leads ? "p2" : "p3";
    cluster.local("kill " + follower);
    cluster.tool(
        "partc bench put q --records 1048576 --count 1048576 --value-size 1024 --connections 4 --in-flight 32 "
        "--timeout 60s >&2");
    put_p50_us(cluster, "q");  // lets the servers finish their flushes
    cluster.local("start --no-wait " + follower);
    during.add(put_p50_us(cluster, "q"));
    cluster.tool("partc verify q --quick --timeout 300s >&2");
  }
  bench.report(
      {"put p50 while a follower catches up", "us", during.median(), "before", before.median(), 1.5, Bar::at_most});
}
const Register puts_during_catch_up_bench("cluster.put_during_catch_up", puts_during_catch_up);

void majority_gets(Bench& bench) {
  const LocalCluster cluster(bench.dir() + "/c", "--servers 3 --mdservers 1");
  const std::string load = " --records 100000 --connections 16 --in-flight 16 --json";
  for (const char* kind : {"push", "quorum"}) {
    cluster.tool(std::string("zkctl table create ") + kind + " --keyspace range --replicas 3 --replication " + kind);
    cluster.tool("partc bench put " + (kind + load) + " --count 100000 --timeout 60s");
  }
  const auto rate = [&](const std::string& table_and_level) {
    return json_number(cluster.tool("partc bench get " + table_and_level + load + " --duration 3s"),
                       "operations_per_second");
  };
  Samples push, quorum;
  for (int round = 0; round < bench.rounds(); ++round) {
    push.add(rate("push --level majority"));
    quorum.add(rate("quorum --level linearizable"));
  }
  bench.report({"push majority get, 16 connections, 16 in flight each", "1/s", push.median(), "quorum get",
                quorum.median(), 0.5, Bar::at_least});
}
const Register majority_gets_bench("cluster.majority_get", majority_gets);

}  // namespace
}  // namespace cantle::bench
