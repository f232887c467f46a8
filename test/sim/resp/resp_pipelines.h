// RespPipelines: generates pipelines of SETs or GETs, which the gateways merge, and checks their order.
//
//   * In each round, a writer sets its keys to the round's number, from first to last. Readers get them from last to
//     first, in a pipeline or with MGET, so the numbers must not decrease.
//   * Some rounds also set a key that all writers share. Its history must be linearizable.
//   * A failed round may be applied partly or late, so its writer continues with new keys.
#pragma once

#include <absl/strings/str_split.h>

#include <algorithm>
#include <array>
#include <deque>

#include "test/sim/resp/resp_gateway.h"
#include "test/support/linear.h"
#include "test/support/redis_trees.h"

namespace cantle::sim {

class RespPipelines {
 public:
  RespPipelines(QuorumWorld& world, base::Random& random, std::deque<RespGateway>& gateways, Duration patience,
                bool tagged)
      : world_(world), random_(random), gateways_(gateways), patience_(patience), tagged_(tagged) {}

  void start() {
    for (size_t writer = 0; writer < kWriters; ++writer) {
      take_new_keys(writer);
      plan_write(writer);
    }
    for (size_t reader = 0; reader < kReaders; ++reader) plan_read();
  }

  void verify() {
    for (const auto& [set, rounds] : reads_)
      if (std::ranges::max(rounds) <= acknowledged_[set] && !std::ranges::is_sorted(rounds))
        return world_.violation("a reader saw the SETs of key set " + std::to_string(set) + " out of order");
    if (const auto verdict = linear::check(shared_); verdict.kind == linear::Verdict::Kind::violated)
      world_.violation(verdict.text);
  }

  size_t reads() const { return reads_.size(); }
  size_t writes() const { return writes_; }

 private:
  static constexpr size_t kWriters = 5, kReaders = 8, kKeys = 5;
  static constexpr size_t kKeySetsMax = 150;  // the final comparison of replicas is limited to 1,000 rows

  std::string key_name(size_t set, size_t key) const {
    return (tagged_ ? "{" + std::to_string(set) + "}" : std::to_string(set)) + ":" + std::to_string(key);
  }
  static std::string value_of(uint64_t number) { return test::numbered_element(number, 24); }
  int64_t now() const { return world_.scheduler.now().since_boot.count(); }

  void take_new_keys(size_t writer) {
    key_set_[writer] = acknowledged_.size();
    acknowledged_.push_back(0);
  }

  // Clients start on a common tick, so that their pipelines meet in a gateway.
  void plan(const std::function<void(RespGateway&)>& action) {
    constexpr Duration kTick = 40ms;
    const auto jitter = random_.chance(0.5) ? Duration() : world_.scheduler.between(1ms, 8ms);
    world_.scheduler.after(kTick - world_.scheduler.now().since_boot % kTick + jitter, [=, this] {
      auto& gateway = gateways_[random_.below(gateways_.size())];
      if (world_.striking()) gateway.process.alive() ? action(gateway) : plan(action);
    });
  }
  void plan_write(size_t writer) {
    if (acknowledged_.size() < kKeySetsMax) plan([this, writer](RespGateway& gateway) { write(writer, gateway); });
  }
  void plan_read() {
    plan([this](RespGateway& gateway) { read(gateway); });
  }

  // One line per command: a status, an error, a value or "$-1". Empty if the connection was lost.
  std::vector<std::string> split(const RedisReplies& replies, size_t count) {
    if (!replies) return {};
    std::vector<std::string> lines = absl::StrSplit(*replies, "\r\n");
    std::erase_if(lines, [](const std::string& line) {
      return line.starts_with('*') || (line.starts_with('$') && line != "$-1");
    });
    lines.resize(count);
    for (const auto& line : lines)
      if (line.starts_with('-') && !line.starts_with("-TRYAGAIN") && !line.starts_with("-OUTCOMEUNKNOWN") &&
          !(world_.chaos().refuse_block && line.contains("commit LSN is past the end of the log")))
        world_.violation("a pipelined command got " + line);
    return lines;
  }
  static bool all_succeeded(const std::vector<std::string>& lines) {
    return !lines.empty() && std::ranges::none_of(lines, [](const std::string& line) { return line.starts_with('-'); });
  }

  void write(size_t writer, RespGateway& gateway) {
    const size_t set = key_set_[writer];
    const uint64_t round = acknowledged_[set] + 1;
    RedisPipeline commands{{"SET", key_name(set, 0), value_of(round - 1)}};  // overwritten below
    for (size_t key = 0; key < kKeys; ++key) commands.push_back({"SET", key_name(set, key), value_of(round)});
    // A merged read cannot decode this value, so the rest of its pipeline must run again.
    if (writer == 0) commands.back().back().insert(0, "\xff\xfeRESP");
    const bool shares = random_.chance(0.3);
    const size_t at = shared_.size();
    if (shares) {
      commands.push_back({"SET", "shared", value_of(at)});
      shared_.push_back({.key = "shared",
                         .process = at,
                         .op = linear::Kind::put,
                         .input = value_of(at),
                         .begin = now(),
                         .outcome = linear::Outcome::unknown});
    }
    gateway.send(commands, patience_, [=, this](const RedisReplies& replies) {
      const auto lines = split(replies, commands.size());
      if (shares && !lines.empty() && !lines.back().starts_with("-OUTCOMEUNKNOWN")) {
        shared_[at].end = now();
        shared_[at].outcome = lines.back() == "+OK" ? linear::Outcome::ok : linear::Outcome::fail;
      }
      if (all_succeeded(lines)) {
        acknowledged_[set] = round;
        ++writes_;
      } else {
        take_new_keys(writer);
      }
      plan_write(writer);
    });
  }

  static std::vector<std::string> as_mget(const RedisPipeline& gets) {
    std::vector<std::string> mget{"MGET"};
    for (const auto& get : gets) mget.push_back(get[1]);
    return mget;
  }

  void read(RespGateway& gateway) {
    const size_t set = key_set_[random_.below(kWriters)];
    RedisPipeline commands;
    for (size_t key = kKeys; key-- > 0;) commands.push_back({"GET", key_name(set, key)});
    if (random_.chance(0.3)) commands.push_back({"GET", "shared"});
    const size_t count = commands.size();
    if (random_.chance(0.4)) commands = {as_mget(commands)};
    gateway.send(commands, patience_,
                 [=, this, least = acknowledged_[set], begin = now()](const RedisReplies& replies) {
                   plan_read();
                   const auto lines = split(replies, count);
                   if (!all_succeeded(lines)) return;
                   Rounds rounds{};
                   for (size_t i = 0; i < kKeys; ++i)
                     rounds[i] = lines[i] == "$-1" ? 0 : test::element_numbers(lines[i]).at(0);
                   if (std::ranges::min(rounds) < least) world_.violation("a pipelined GET missed an acknowledged SET");
                   reads_.emplace_back(set, rounds);
                   if (lines.size() == kKeys) return;
                   shared_.push_back({.key = "shared", .process = shared_.size(), .begin = begin, .end = now()});
                   if (lines.back() != "$-1") shared_.back().result = lines.back();
                 });
  }

  using Rounds = std::array<uint64_t, kKeys>;  // in the order of the GETs

  QuorumWorld& world_;
  base::Random& random_;
  std::deque<RespGateway>& gateways_;
  const Duration patience_;
  const bool tagged_;  // a writer's keys share a hash slot
  std::array<size_t, kWriters> key_set_{};
  std::vector<uint64_t> acknowledged_;  // the last round, by key set
  std::vector<std::pair<size_t, Rounds>> reads_;
  std::vector<linear::Operation> shared_;
  size_t writes_ = 0;
};

}  // namespace cantle::sim
