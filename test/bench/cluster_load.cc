// partc as scripts use it: the load rate of each input format, and reads of a key list.
//
// It times whole partc processes on 200,000 records of about 200 bytes, and reports medians.
#include <fstream>
#include <string>
#include <vector>

#include "test/bench/bench.h"
#include "test/bench/local_cluster.h"

namespace cantle::bench {
namespace {

constexpr int kLoadRecords = 200000;

// All files hold the same records, so every format stores the same bytes.
void write_load_inputs(const std::string& dir) {
  std::ofstream tsv(dir + "/tsv"), csv(dir + "/csv"), jsonl(dir + "/jsonl"), json(dir + "/json"), keys(dir + "/keys");
  std::ofstream deb822(dir + "/deb822");  // the same fields, but the value is the stanza
  csv << "id,name,price,note\n";
  const std::string note(140, 'x');
  for (int i = 0; i < kLoadRecords; ++i) {
    const auto id = std::to_string(10000000 + i);
    const auto object = R"({"id":")" + id + R"(","name":"Pear, green","price":"1.50","note":")" + note + "\"}";
    tsv << id << '\t' << object << '\n';
    csv << id << ",\"Pear, green\",1.50," << note << '\n';
    jsonl << object << '\n';
    json << (i == 0 ? '[' : ',') << object;
    deb822 << "id: " << id << "\nname: Pear, green\nprice: 1.50\nnote: " << note << "\n\n";
    keys << id << '\n';
  }
  json << ']';
}

void load_formats(Bench& bench) {
  write_load_inputs(bench.dir());
  must("gzip -k " + bench.dir() + "/csv");
  const LocalCluster cluster(bench.dir() + "/cluster", "--servers 3 --mdservers 1");
  const auto rate = [&](const std::string& command) {
    const double begun = now_s();
    cluster.tool(command);
    return kLoadRecords / (now_s() - begun);
  };
  const std::vector<std::string> files{"tsv", "csv", "jsonl", "json", "csv.gz", "deb822"};
  std::vector<Samples> rates(files.size());
  cluster.tool("zkctl table create t --keyspace range --replication quorum --replicas 3");
  rate("partc load t " + bench.dir() + "/tsv");  // warm-up: every measured load overwrites these keys
  for (int round = 0; round < bench.rounds(); ++round)
    for (size_t i = 0; i < files.size(); ++i)
      rates[i].add(
          rate("partc load t " + bench.dir() + "/" + files[i] + (i == 0 ? " --format tsv" : " --key-field id")));
  for (size_t i = 1; i < files.size(); ++i)
    bench.report({"load " + files[i], "records/s", rates[i].median(), "load tsv", rates[0].median(), 0.7,
                  files[i] == "csv" || files[i] == "jsonl" ? Bar::at_least : Bar::shown});

  Samples gets, dumps;
  for (int round = 0; round < bench.rounds(); ++round) {
    gets.add(rate("partc get t - -o tsv <" + bench.dir() + "/keys >/dev/null"));
    dumps.add(rate("partc dump t >/dev/null"));
  }
  bench.report({"get with keys on stdin", "records/s", gets.median(), "dump", dumps.median(), 0, Bar::shown});
}

const Register load_formats_bench("cluster.formats", load_formats);

}  // namespace
}  // namespace cantle::bench
