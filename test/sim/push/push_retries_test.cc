// Production clients that retry their writes to a push table, under the faults of push_world.h. Every run has stalls,
// crashes and lost replies, and the clients' wall clocks are hours off.
//
// Each round takes two new keys. One client writes them several times, in sequence or pipelined. Another client reads
// the first key until it finds one of those writes, and then writes or deletes it. No read, and no replica at the end,
// may show a write with a version above that of an acknowledged write that followed it.
#include <gtest/gtest.h>

#include <deque>

#include "cmd/partd/engine/index/readers.h"
#include "lib/client/client.h"
#include "test/sim/daemons.h"
#include "test/sim/io/context.h"
#include "test/sim/push/push_world.h"

namespace cantle::sim {
namespace {

class RetryingClient final : client::MapSource {
 public:
  RetryingClient(Cluster& cluster, const std::string& host)
      : cluster_(cluster), process_(cluster.scheduler, host, "client") {
    process_.host_clock().wall_offset_ms = static_cast<int64_t>(process_.random().below(20'000'000)) - 10'000'000;
    servers_.refresh([] {});
  }
  client::Client* operator->() { return &client_; }
  Process& process() { return process_; }

 private:
  io::Loop& attached_loop() {
    context_of(loop_) = {&process_, &cluster_.network};
    return loop_;
  }
  void fetch(const std::string& table, MapPtr, model::TxnSeq, Duration, client::Done<MapPtr> done) override {
    process_.post([done, map = cluster_.maps.current(table)] { done(map); });
  }

  Cluster& cluster_;
  Process process_;
  io::Loop loop_;
  std::unique_ptr<coord::Session> session_ = cluster_.coord.open(process_);
  client::CoordServers servers_{attached_loop(), *session_, cluster_.maps.layout()};
  client::Client client_{loop_, servers_, *this, {}};
};

class RetryRounds {
 public:
  explicit RetryRounds(PushWorld& world) : world_(world) {
    for (const char* host : {"w1", "w2", "w3"}) clients_.emplace_back(world.cluster(), host);
    plan_round();
  }

  bool busy() const { return pending_ > 0; }

  // Call it when the cluster is at rest.
  void check_replicas() {
    for (const auto& round : rounds_)
      for (const auto& key : round.keys) {
        const auto& partition = *world_.cluster().maps.current("t")->find(key);
        auto& engine = *world_.host(partition.assignments.front().server.name).partd_node->engine();
        const auto found = engine.readers().get(partition.id, key).value();
        if (found && !found->deleted)
          check_value(round, key, found->value, found->version);
        else
          check_absent(round, key);
      }
  }

 private:
  struct Step {
    uint64_t number = 0;  // in the history
    size_t follows = 0;   // this many of the round's first steps came before it
    std::optional<model::Version> acknowledged{};
  };
  struct Round {
    std::vector<std::string> keys;
    RetryingClient *writer = nullptr, *reader = nullptr;
    size_t writes = 0;
    bool pipelined = false;
    Instant reads_until;
    std::deque<Step> steps{};  // the writer's, in order
    std::optional<Step> reaction{};
  };

  base::Random& random() { return world_.cluster().scheduler.random(); }
  const Write& write_of(const Step& step) const { return world_.history().write(step.number); }

  void plan_round() {
    auto& scheduler = world_.cluster().scheduler;
    scheduler.after(scheduler.between(10ms, 250ms), [this] {
      if (world_.striking()) begin_round();
      if (world_.striking() || rounds_.empty()) plan_round();
    });
  }

  void begin_round() {
    const size_t n = rounds_.size(), writer = random().below(3);
    auto& round = rounds_.emplace_back(Round{.keys = {Client::key(1000 + 2 * n), Client::key(1001 + 2 * n)},
                                             .writer = &clients_[writer],
                                             .reader = &clients_[(writer + 1 + random().below(2)) % 3],
                                             .writes = 1 + random().below(3),
                                             .pipelined = random().chance(0.3),
                                             .reads_until = world_.cluster().scheduler.now() + 3s});
    round.writer->process().post([this, &round] { write_next(round); });
    if (random().chance(0.7)) read_later(round);
  }

  void write_next(Round& round) {
    if (round.steps.size() == round.writes) return;
    auto& step = round.steps.emplace_back(Step{.follows = round.steps.size()});
    // The reader could not tell two deletes apart, so only the second write can be one.
    send(*round.writer, round, step, step.follows == 1 && random().chance(0.4), [this, &round] {
      if (!round.pipelined) write_next(round);
    });
    if (round.pipelined) write_next(round);
  }

  void send(RetryingClient& client, const Round& round, Step& step, bool del, const Fn& then) {
    const bool both = &client == round.writer && !del && random().chance(0.3);
    const std::vector keys(round.keys.begin(), round.keys.begin() + (both ? 2 : 1));
    // It stays pending in the history, which expects a single version for each write.
    step.number = world_.history().begin("t", keys, del, model::Level::majority, "", {}).number;
    std::vector<model::BatchOp> ops;
    ops.reserve(keys.size());
    for (const auto& key : keys)
      ops.push_back({del ? model::Op::del : model::Op::put, key, del ? "" : History::value(step.number, 0)});
    const client::WriteOptions options{
        .level = model::Level::majority, .timeout = random().chance(0.2) ? 300ms : 10s, .may_divide = true};
    pending_++;
    client->batch("t", std::move(ops), options, [this, &step, then](const base::Result<model::WriteReply>& reply) {
      pending_--;
      if (reply) step.acknowledged = std::ranges::min(*reply->versions);
      then();
    });
  }

  void read_later(Round& round) {
    pending_++;
    round.reader->process().after(world_.cluster().scheduler.between(1ms, 150ms), [this, &round] {
      const auto level = random().chance(0.5) ? model::Level::one : model::Level::majority;
      const bool must_exist = level == model::Level::majority && round.steps.front().acknowledged;
      const auto done = [this, &round, must_exist](const base::Result<model::GetReply>& reply) {
        pending_--;
        react(round, reply, must_exist);
      };
      (*round.reader)->get("t", round.keys.front(), {.level = level, .timeout = 1s}, done);
    });
  }

  // `must_exist`: the key can be absent only because of a delete.
  void react(Round& round, const base::Result<model::GetReply>& reply, bool must_exist) {
    auto read = round.steps.end();
    if (reply) {
      check_value(round, round.keys.front(), reply->value, reply->version);
      read = std::ranges::find(round.steps, std::stoull(reply->value), &Step::number);
    } else if (must_exist && reply.error().code == base::Code::not_found) {
      read = std::ranges::find_if(round.steps, [this](const Step& step) { return write_of(step).del; });
    }
    if (read == round.steps.end()) {
      if (world_.cluster().scheduler.now() < round.reads_until) read_later(round);
      return;
    }
    round.reaction = Step{.follows = read->follows + 1};
    send(*round.reader, round, *round.reaction, random().chance(0.5), [] {});
  }

  // Those that write `key`. The position of the reader's step is past all of the writer's.
  std::vector<std::pair<size_t, Step>> steps_of(const Round& round, const std::string& key) const {
    std::vector<std::pair<size_t, Step>> all;
    all.reserve(round.steps.size() + 1);
    for (const auto& step : round.steps) all.emplace_back(all.size(), step);
    if (round.reaction) all.emplace_back(round.writes, *round.reaction);
    std::erase_if(all, [&](const auto& entry) { return std::ranges::count(write_of(entry.second).keys, key) == 0; });
    return all;
  }

  void check_value(const Round& round, const std::string& key, std::string_view value, const model::Version& version) {
    const auto steps = steps_of(round, key);
    const auto number = std::stoull(std::string(value));
    for (const auto& [position, found] : steps)
      for (const auto& [unused, later] : steps)
        if (found.number == number && later.follows > position && later.acknowledged && version > *later.acknowledged)
          world_.checks().fail("write " + std::to_string(number) + " of " + key + " at " + to_string(version) +
                               " overwrites write " + std::to_string(later.number) + ", which followed it");
  }

  void check_absent(const Round& round, const std::string& key) {
    const auto steps = steps_of(round, key);
    const auto acknowledged_after = [&](size_t first) {
      return std::ranges::any_of(steps,
                                 [&](const auto& s) { return s.second.acknowledged && s.second.follows >= first; });
    };
    const auto may_be_last = [&](const auto& s) { return write_of(s.second).del && !acknowledged_after(s.first + 1); };
    if (acknowledged_after(0) && std::ranges::none_of(steps, may_be_last))
      world_.checks().fail(key + " is absent, although an acknowledged write followed each of its deletes");
  }

  PushWorld& world_;
  std::deque<RetryingClient> clients_;
  std::deque<Round> rounds_;
  size_t pending_ = 0;
};

Verdict run_retries(uint64_t seed) {
  Scheduler dice(seed);
  Chaos chaos = seed % 2 == 0 ? Chaos::draw(dice.random()) : Chaos::draw_merges(dice.random());
  chaos.pause = chaos.kill = chaos.lossy = true;
  chaos.tables = chaos.flip = false;
  chaos.clients = 1;
  Load load;
  load.think_max = 400ms;
  PushWorld world(seed, chaos, load);
  auto& cluster = world.cluster();
  world.set_up();

  // Tombstones are collected while attempts are still stalled. After a clock step, the checks could miss one.
  std::function<void()> watch = [&] {
    world.checks().note_tombstones();
    cluster.scheduler.after(100ms, watch);
  };
  if (seed % 3 == 0 && !chaos.clocks) {
    const model::ops::SetOption grace{"tombstone_grace", "1"};
    if (const auto set = cluster.maps.change({"t", model::ChangeId::draw(dice.random()), {grace}}); !set)
      world.checks().fail(to_string(set.error()));
    watch();
  }

  RetryRounds rounds(world);
  world.unsettled = [&] { return rounds.busy() ? "a client is still retrying" : ""; };
  world.run_faults();
  cluster.scheduler.run_for(4s);  // the longest stall, and the longest delay of a message
  world.finish();
  if (world.checks().violation().empty()) rounds.check_replicas();
  return world.verdict();
}
const Simulation retries("push_retries", run_retries);

TEST(SimPush, no_attempt_overwrites_a_write_that_followed_it) { run_seeds("push_retries", 1000, run_retries); }

}  // namespace
}  // namespace cantle::sim
