#include "test/sim/daemons.h"

#include <utility>

#include "cmd/partd/service.h"
#include "cmd/replpush/service.h"

namespace cantle::sim {

PartdNode::PartdNode(const HostParts& parts, partd::Config config, Failed failed)
    : process_(parts.process), failed_(std::move(failed)), host_(parts) {
  config.cluster = "c";
  config.own.id = process_.host();
  config.own.listen = {parts.network.address_of(process_.name())};
  config.own.socket = "/dev/null/partd";  // cannot exist, so peers always choose TCP
  service_ = std::make_unique<partd::Service>(host_, std::move(config));
  process_.deliver([this] {
    if (const auto opened = service_->open(); !opened) return fail(opened.error());
    service_->start([this] { ready_ = true; }, [this](const base::Error& error) { fail(error); });
  });
}

PartdNode::~PartdNode() = default;

void PartdNode::fail(const base::Error& error) {
  if (!process_.alive()) return;
  process_.scheduler().note("exit", process_.name(), error.text);
  failed_(error);
  process_.kill();
}

void PartdNode::shut_down() {
  if (std::exchange(stopping_, true)) return;
  process_.scheduler().note("shut_down", process_.name());
  process_.post([this] {
    service_->drain([this] { process_.kill(); });
    process_.after(std::chrono::seconds(daemon::DaemonFlags().drain_seconds), [this] {
      fail({base::Code::cancelled, "the shutdown did not finish in time"});
    });
  });
}

store::Engine* PartdNode::engine() { return service_->engine(); }
proto::PushServer* PartdNode::machine() { return service_->machine(); }
size_t PartdNode::unanswered() const { return service_->unanswered(); }
store::Identity PartdNode::identity() const { return service_->identity() ? *service_->identity() : store::Identity{}; }

PushNode::PushNode(const HostParts& parts) : process_(parts.process), host_(parts) {
  replpush::Config config;
  config.id = {process_.host()};
  config.partd = parts.network.address_of(process_.host() + "/partd");
  config.batch_bytes_max = 12 << 10;  // simulated journal segments are small
  service_ = std::make_unique<replpush::Service>(host_, std::move(config));
  service_->start([] {},
                  [this](const base::Error& error) {
                    process_.scheduler().note("exit", process_.name(), error.text);
                    process_.kill();
                  });
}

PushNode::~PushNode() = default;

void PushNode::shut_down() {
  process_.post([this] { service_->stop([this] { process_.kill(); }); });
}

const proto::mover::Mover& PushNode::mover() const { return service_->mover(); }

std::string PushNode::pending() const {
  if (auto trouble = service_->trouble(); !trouble.empty() || service_->all_done()) return trouble;
  for (const auto& s : mover().streams(process_.now()))
    if (!s.caught_up)
      return "stream to " + s.target.server.name + " " + s.state + " at " + to_string(s.mark.at.lsn) + " of " +
             to_string(s.log.end.lsn) + ": " + s.why;
  for (const auto& p : mover().proofs())
    return "proof of " + to_string(p.held.assignment) + " " + p.state + ": " + p.why;
  return "not done";
}

}  // namespace cantle::sim
