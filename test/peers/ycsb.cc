#include "test/peers/ycsb.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <map>
#include <numeric>
#include <random>
#include <set>

#include "test/peers/protocols.h"
#include "test/peers/servers.h"

namespace cantle::peers {
namespace {

enum class YcsbWrite : uint8_t { update, insert, read_modify_write };
struct YcsbMix {
  char name;
  Op read;
  unsigned write_percent;
  YcsbWrite write;
};
// D and E add records, so they run last.
constexpr std::array<YcsbMix, 6> kYcsbMixes = {{{'A', Op::get, 50, YcsbWrite::update},
                                                {'B', Op::get, 5, YcsbWrite::update},
                                                {'C', Op::get, 0, YcsbWrite::update},
                                                {'F', Op::get, 50, YcsbWrite::read_modify_write},
                                                {'D', Op::get, 5, YcsbWrite::insert},
                                                {'E', Op::scan, 5, YcsbWrite::insert}}};

class YcsbGenerator {
 public:
  explicit YcsbGenerator(uint64_t records) : random_(records), keys_(records), next_insert_(records) {
    std::vector<double> weights(records);
    for (uint64_t i = 0; i < records; i++) weights[i] = std::pow(static_cast<double>(i + 1), -0.99);
    zipf_ = {weights.begin(), weights.end()};
    std::iota(keys_.begin(), keys_.end(), 0);
    std::shuffle(keys_.begin(), keys_.end(), random_);
  }

  Step next(const YcsbMix& mix) {
    const uint64_t rank = zipf_(random_);
    if (random_() % 100 >= mix.write_percent) {
      const uint64_t newest = (inserting_.empty() ? next_insert_ : *inserting_.begin()) - 1;
      return {mix.read, mix.name == 'D' ? newest - rank : keys_[rank], static_cast<uint32_t>(1 + random_() % 100)};
    }
    if (mix.write == YcsbWrite::update) return {Op::put, keys_[rank]};
    if (mix.write == YcsbWrite::read_modify_write) return {.op = Op::get, .key = keys_[rank], .then_put = true};
    inserting_.insert(next_insert_);
    return {Op::put, next_insert_++};
  }
  void finished(const Step& step) { inserting_.erase(step.key); }

 private:
  std::mt19937_64 random_;
  std::discrete_distribution<uint64_t> zipf_;
  std::vector<uint64_t> keys_;    // by popularity
  std::set<uint64_t> inserting_;  // not acknowledged yet, so not read
  uint64_t next_insert_;
};

using YcsbRates = std::map<char, double>;

YcsbRates measure_ycsb(const YcsbOptions& options, const std::string& store, const MakeProtocol& protocol,
                       const std::function<uint16_t()>& leader) {
  Plan plan;
  plan.protocol = protocol;
  plan.connections = 64;
  const auto run = [&](const std::string& name) {
    plan.port = leader();
    const auto outcome = load(plan);
    if (!outcome.error.empty()) give_up(name + ": " + outcome.error);
    std::printf("%-20s %9.0f/s  p50 %7.0f us  p99 %7.0f us\n", name.c_str(), outcome.per_second,
                outcome.latency_us.median(), outcome.latency_us.quantile(0.99));
    return outcome.per_second;
  };
  plan.in_flight = 16;
  plan.count = options.records;
  run(store + " ycsb load");

  plan.in_flight = 1;
  plan.count = 0;
  plan.seconds = options.seconds;
  YcsbGenerator generator(options.records);
  plan.finished = [&](const Step& step) { generator.finished(step); };
  YcsbRates rates;
  for (const auto& mix : kYcsbMixes) {
    if (mix.read == Op::scan && store == "redis") continue;  // it has no ordered scan
    plan.next = [&] { return generator.next(mix); };
    rates[mix.name] = run(store + " ycsb " + mix.name);
  }
  return rates;
}

}  // namespace

void run_ycsb(const YcsbOptions& options, const std::string& dir, bench::Bench& report) {
  YcsbRates ours, etcd_rates, redis_rates;
  {
    Cantle cantle(dir);
    cantle.create("t", 3);
    bench::MemoryWatch memory(cantle.cluster());
    ours = measure_ycsb(options, "cantle", cantle_protocol("t"), [&] { return cantle.leader("t").port; });
    memory.print("ycsb");
  }
  {
    const Etcd etcd(dir + "/ycsb");
    etcd_rates = measure_ycsb(options, "etcd", etcd_protocol(), [&] { return etcd.leader(); });
  }
  {
    const Redis redis(dir + "/ycsb");
    redis_rates = measure_ycsb(options, "redis", redis_protocol(Wait::burst), [&] { return redis.primary(); });
  }
  for (const auto& [name, rate] : ours) {
    const auto what = std::string("ycsb ") + name;
    report.report({what, "1/s", rate, "etcd", etcd_rates.at(name), 10, bench::Bar::at_least});
    if (redis_rates.contains(name)) report.report({what, "1/s", rate, "redis", redis_rates.at(name)});
  }
}

}  // namespace cantle::peers
