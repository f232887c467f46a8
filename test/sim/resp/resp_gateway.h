// RespGateway: a simulated respgate process with the production server, and a way to send it commands.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cmd/respgate/server/server.h"
#include "lib/common/base/check.h"
#include "test/sim/io/socket.h"
#include "test/sim/quorum/quorum_world.h"

namespace cantle::sim {

using RedisPipeline = std::vector<std::vector<std::string>>;
using RedisReplies = std::optional<std::string>;  // as sent by the gateway; none if the connection was lost

// The server end of a connection. It bypasses Network, which may duplicate messages.
class RespSocket final : public Socket {
 public:
  using OnOutput = std::function<void(RespSocket&, std::string& unread)>;

  RespSocket(io::Loop& loop, Network::Link& link, OnOutput on_output)
      : Socket(loop, context_of(loop), "redis/client", link, End::server), on_output_(std::move(on_output)) {}

  void request(const RedisPipeline& pipeline) {
    std::string bytes;
    for (const auto& command : pipeline) respgate::encode_reply(respgate::Reply::bulks(command), false, bytes);
    receive(bytes);
  }
  void hang_up() { close({base::Code::cancelled, "closed by the client"}); }

 private:
  void flush() override {
    replies_ += std::exchange(output(), {});
    if (process_.alive()) on_output_(*this, replies_);
  }
  void send(const wire::Frame&) override {}

  std::string replies_;
  OnOutput on_output_;
};

class RespGateway {
 public:
  RespGateway(QuorumWorld& world, const std::string& name) : process(world.scheduler, name, "respgate"), world_(world) {
    process.kill();
  }
  ~RespGateway() { process.kill(); }

  void start(const respgate::Options& options, const respgate::MemoryBudget& memory = respgate::MemoryBudget(),
             size_t piece_ops = 0) {
    if (process.alive()) return;
    node_.reset();
    process.restart();
    node_ = std::make_unique<Node>();
    context_of(node_->loop) = {&process, &world_.network};
    node_->session = world_.coord.open(process);
    const gateway::Discovery discovery{.servers = &node_->servers.emplace(node_->loop, *node_->session, world_.layout)};
    node_->direct.emplace(node_->loop, discovery, "");
    CHECK(node_->server.emplace(node_->loop, discovery, options).connections().listen({}, nullptr));
    node_->server->state().executor.resources.memory = memory;
    node_->server->state().executor.resources.piece_ops = piece_ops;
    node_->server->state().executor.resources.predictor.matches_needed = process.random().chance(0.5) ? 0 : 2;
  }

  // Call it in the process. The gateway owns the socket.
  std::shared_ptr<RespSocket> connect(RespSocket::OnOutput on_output) {
    auto& link = world_.network.shared_link("redis/client", process.name());
    auto socket = std::make_shared<RespSocket>(node_->loop, link, std::move(on_output));
    context_of(node_->loop).acceptor->accept(socket);
    return socket;
  }

  // The client disconnects after `patience`.
  void send(const RedisPipeline& pipeline, Duration patience, const std::function<void(const RedisReplies&)>& done) {
    const auto once = [done, called = std::make_shared<bool>()](const RedisReplies& replies) {
      if (!std::exchange(*called, true)) done(replies);
    };
    world_.scheduler.after(process.alive() ? patience : 1ms, [once] { once(std::nullopt); });
    if (!process.alive()) return;
    process.after(50us, [=, this] {
      const auto socket = connect([this, once](RespSocket& self, const std::string& replies) {
        if (!replies.ends_with("finished\r\n") || !process.effect()) return;
        self.hang_up();
        once(replies);
      });
      process.after(patience, [weak = std::weak_ptr(socket)] {
        if (const auto open = weak.lock()) open->hang_up();
      });
      socket->request(pipeline);
      // In the same batch, the end marker would keep the gateway from merging the pipeline with others.
      process.after(100us, [weak = std::weak_ptr(socket)] {
        if (const auto open = weak.lock()) open->request({{"ECHO", "finished"}});
      });
    });
  }

  // What it last took for the servers' time; 0 if nothing.
  base::WallMs sampled_time() const {
    return process.alive() ? node_->server->state().executor.resources.clock.server_ms : 0;
  }

  client::Client& direct_client() { return node_->direct->client(); }

  Process process;

 private:
  struct Node {
    io::Loop loop;
    std::unique_ptr<coord::Session> session;
    std::optional<client::CoordServers> servers;
    std::optional<gateway::Session> direct;
    std::optional<respgate::Server> server;
  };

  QuorumWorld& world_;
  std::unique_ptr<Node> node_;
};

}  // namespace cantle::sim
