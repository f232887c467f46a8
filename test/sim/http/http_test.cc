// HTTP writes that are retried with their sequence number, through production gateways that are killed, paused and
// restarted, against a quorum table under every fault of QuorumWorld.
//
// The world's ledger checks that the log holds each write once. The callers also check each result, which they can
// predict because they use keys of their own.
#include <gtest/gtest.h>

#include <deque>

#include "cmd/httpgate/gateway.h"
#include "lib/common/base/check.h"
#include "test/sim/io/socket.h"
#include "test/sim/quorum/quorum_world.h"

namespace cantle::sim {
namespace {

// The server end of a connection that carries one request and its response, each as one network message.
class HttpSocket final : public Socket {
 public:
  HttpSocket(io::Loop& loop, std::string from, Network::Link& link, Network::Reply reply)
      : Socket(loop, context_of(loop), std::move(from), link, End::server), reply_(std::move(reply)) {}

 private:
  void flush() override {
    reply_(std::any(std::exchange(output(), {})));
    close({base::Code::cancelled, "closed by the caller"});
  }
  void send(const wire::Frame&) override {}

  Network::Reply reply_;
};

// One run of httpgate. It does the job of main().
class GatewayNode {
 public:
  GatewayNode(QuorumWorld& world, Process& process, bool use_endpoints) {
    context_of(loop_) = {&process, &world.network};
    httpgate::Discovery discovery;
    if (use_endpoints) {
      for (const auto& host : world.hosts)
        discovery.endpoints.push_back(io::parse_address(world.network.address_of(host->process.name())).value());
    } else {
      session_ = world.coord.open(process);
      servers_ = std::make_unique<client::CoordServers>(loop_, *session_, world.layout);
      discovery.servers = servers_.get();
    }
    // Fewer sessions than tokens, so that they are evicted under faults.
    gateway_ = std::make_unique<httpgate::Gateway>(loop_, discovery, httpgate::GatewayOptions{.tokens_max = 2});
    CHECK(gateway_->server().listen({}, nullptr));
    world.network.listen(process, [this](const std::string& from, const std::any& request, Network::Reply reply) {
      auto& link = context_of(loop_).network->shared_link(from, context_of(loop_).process->name());
      const auto socket = std::make_shared<HttpSocket>(loop_, from, link, std::move(reply));
      context_of(loop_).acceptor->accept(socket);
      socket->receive(std::any_cast<const Rpc&>(request).params);
    });
  }

 private:
  io::Loop loop_;
  std::unique_ptr<coord::Session> session_;
  std::unique_ptr<client::CoordServers> servers_;
  std::unique_ptr<httpgate::Gateway> gateway_;
};

class HttpWorld {
 public:
  explicit HttpWorld(uint64_t seed) : random_((seed * 59) + 3), world_(seed, QuorumChaos::draw_everything(random_)) {}

  Verdict run() {
    start_when_set_up();
    world_.unsettled = [this] {
      const bool done = std::ranges::all_of(callers_, [](const Caller& caller) { return caller.finished; });
      return done && !callers_.empty() ? "" : "an HTTP write does not complete after the faults";
    };
    return world_.run();
  }

  size_t repeats() const { return repeats_; }

 private:
  struct Gate {
    Gate(Scheduler& scheduler, const std::string& name) : process(scheduler, name, "httpgate") {}
    Process process;
    std::unique_ptr<GatewayNode> node;
  };
  struct Caller {
    Caller(Scheduler& scheduler, const std::string& name) : process(scheduler, name, "caller") {}
    Process process;
    uint64_t series = 0, counter = 0, length = 0;
    std::string version;            // of its register; empty if absent
    std::string request, expected;  // of the write in progress, and a part of its response
    bool sets_register = false, finished = false;
  };

  Duration up_to(uint64_t ms) { return std::chrono::milliseconds(random_.below(ms)); }

  void start_when_set_up() {
    world_.scheduler.after(10ms, [this] {
      if (!world_.striking()) return start_when_set_up();
      for (const auto* name : {"g1", "g2"}) start(gates_.emplace_back(world_.scheduler, name));
      for (const auto* name : {"h1", "h2", "h3"}) next_write(callers_.emplace_back(world_.scheduler, name));
      strike();
    });
  }

  void start(Gate& gate) {
    gate.node.reset();
    if (!gate.process.alive()) gate.process.restart();
    gate.node = std::make_unique<GatewayNode>(world_, gate.process, random_.chance(0.5));
  }

  void strike() {
    for (auto& gate : gates_) {
      gate.process.arm_crash(0);
      if (!gate.process.alive()) start(gate);
    }
    if (!world_.striking()) return;
    auto& victim = gates_[random_.below(gates_.size())].process;
    if (random_.chance(0.1)) victim.pause(up_to(1000));
    if (random_.chance(0.4)) victim.arm_crash(1 + random_.below(30));
    world_.scheduler.after(up_to(400), [this] { strike(); });
  }

  void next_write(Caller& c) {
    const auto& name = c.process.host();
    QuorumWrite write;
    write.client = base::get_u64_be(base::sha256(name).data());
    write.series = ++c.series;
    std::string method = "POST", path, headers, body = std::to_string(c.series) + ",";
    const std::string key = "k" + name.substr(1) + name;
    const auto kind = random_.below(6);
    c.expected.clear();
    c.sets_register = kind >= 3;
    write.ops = {{model::Op::put, key, body}};
    if (kind == 0) {
      write.kind = model::WriteKind::incr;
      write.ops = {{model::Op::put, "n" + name, ""}};
      path = "incr/n" + name, body = "";
      c.expected = "\"value\":" + std::to_string(++c.counter) + ",";
    } else if (kind == 1) {
      write.kind = model::WriteKind::append;
      write.ops[0].key = "s" + name;
      path = "append/s" + name;
      c.expected = "\"length\":" + std::to_string(c.length += body.size()) + ",";
    } else if (kind == 2) {
      write.ops = {{model::Op::del, key, ""}};
      method = "DELETE", path = "records/" + key, body = "";
      c.version.clear();
    } else if (kind == 3) {
      write.ops = {{model::Op::del, key + "b", ""}, {model::Op::put, key, body}};
      path = "batch";
      body = R"({"deleted":true,"key":")" + key + "b\"}\n" + R"({"key":")" + key + R"(","value":")" + body + "\"}";
    } else {
      method = "PUT", path = "records/" + key;
      if (kind == 5) headers = add_condition(write, c.version);
    }
    world_.ledger.asked(write);
    c.request = method + " /v1/tables/q0/" + path + (random_.chance(0.5) ? "?timeout=50ms" : "?timeout=1s") +
                " HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer " + name + "\r\nCantle-Client: " + name +
                "\r\nCantle-Series: " + std::to_string(c.series) + "\r\n" + headers +
                "Content-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body;
    send(c);
  }

  static std::string add_condition(QuorumWrite& write, const std::string& version) {
    write.kind = model::WriteKind::cas;
    write.expect.absent = version.empty();
    if (version.empty()) return "If-None-Match: *\r\n";
    write.expect.version = model::Version::from_bytes(base::from_hex(version).value()).value();
    return "If-Match: \"" + version + "\"\r\n";
  }

  void post(Caller& c, const std::string& request, Network::Reply done) {
    const auto& gate = gates_[random_.below(gates_.size())];
    world_.network.call(c.process, gate.process.name(), Rpc{"http", request}, 700ms, std::move(done));
  }

  void send(Caller& c) {
    post(c, c.request, [this, &c](const Network::Answer& answer) {
      answered(c, answer && !random_.chance(0.1) ? std::any_cast<std::string>(*answer) : "");
    });
    if (random_.chance(0.1))  // a copy that a proxy held back
      c.process.after(up_to(random_.chance(0.5) ? 2 : 2000),
                      [this, &c, request = c.request] { post(c, request, [](const auto&) {}); });
  }

  // An empty response was lost.
  void answered(Caller& c, const std::string& response) {
    const auto has = [&](const std::string& text) { return response.contains(text); };
    const bool injected = world_.chaos().refuse_block && has("commit LSN is past the end of the log");
    if (response.empty() || has("Retry-After: ") || injected) {
      c.process.after(up_to(60), [this, &c] { send(c); });
      return;
    }
    if (!response.starts_with("HTTP/1.1 200") || !has(c.expected))
      return world_.violation(c.request + "\nexpected 200 " + c.expected + " but got\n" + response);
    if (has("\"repeat\":true")) ++repeats_;
    constexpr std::string_view kVersion = R"({"version":")";
    if (c.sets_register) c.version = response.substr(response.find(kVersion) + kVersion.size(), 40);
    c.finished = !world_.striking() && c.series >= 10;
    if (!c.finished) c.process.after(up_to(40), [this, &c] { next_write(c); });
  }

  base::SeededRandom random_;
  QuorumWorld world_;
  std::deque<Gate> gates_;
  std::deque<Caller> callers_;
  size_t repeats_ = 0;
};

Verdict run_http_world(uint64_t seed) { return HttpWorld(seed).run(); }
const Simulation http_simulation("http", run_http_world);

TEST(SimHttp, a_write_retried_through_any_gateway_is_applied_once) { run_seeds("http", 200, run_http_world); }

TEST(SimHttp, callers_retry_writes_that_were_already_applied) {
  HttpWorld world(1);
  EXPECT_EQ(world.run().violation, "");
  EXPECT_GT(world.repeats(), 0U);
}

}  // namespace
}  // namespace cantle::sim
