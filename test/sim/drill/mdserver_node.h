// MdserverNode: one run of the production metadata service and its RPC methods. It does the job of mdserver::Daemon.
#pragma once

#include "cmd/mdserver/methods.h"
#include "cmd/mdserver/world.h"
#include "lib/common/base/version.h"
#include "lib/control/coord/registration.h"
#include "test/sim/host.h"

namespace cantle::sim {

class MdserverNode {
 public:
  explicit MdserverNode(const HostParts& parts, const std::string& advertised = "")
      : host_(parts),
        self_{{parts.process.host()}, {parts.process.life()}, identity(parts)},
        session_(parts.coord.open(parts.process)),
        executor_(parts.process, parts.times),
        index_(store::MemIndexFactory(parts.index).open().value()),
        files_(meta::FileStore::open(*index_, &executor_).value()) {
    coord::Active active;
    active.role = coord::Role::mdserver;
    active.tcp = parts.network.address_of(parts.process.name());
    active.incarnation = self_.incarnation;
    coord::NodeVersion version;
    version.software = CANTLE_VERSION;
    version.protocol_min = rpc::kProtocolMin;
    version.protocol_max = rpc::kProtocolMax;
    coord::NodeInfo info;
    info.role = active.role;

    session_->on_event([this](coord::Event event) {
      registration_.on_event(event);
      if (event == coord::Event::expired) world_.node_watch().session_lost();
      service_.on_event(event);
    });
    mdserver::serve_methods(server_, service_, [this] { return status(); });
    server_.listen(io::parse_address(active.tcp).value()).value();
    if (!advertised.empty()) active.tcp = advertised;
    world_.node_watch().start();
    world_.format_gate().start([](const coord::Format&) {});
    service_.start();
    registration_.keep(layout_.active(self_.id), active_text(active));
    registration_.keep(layout_.version(self_.id), version_text(version));
    registration_.start();
    if (parts.coord.value(layout_.info(self_.id)) == nullptr) parts.coord.put(layout_.info(self_.id), info_text(info));
  }

 private:
  rpc::Identity identity(const HostParts& parts) const {
    rpc::Identity own;
    own.cluster = coord::parse_format(*parts.coord.value(layout_.format())).value().cluster;
    own.role = "mdserver";
    own.id = parts.process.host();
    return own;
  }

  model::MdStatusReply status() const {
    model::MdStatusReply reply;
    reply.server = self_.id;
    reply.coord_connected = session_->connected();
    reply.reserve = true;
    reply.tables = service_.status();
    return reply;
  }

  coord::Layout layout_{"c"};
  SimHost host_;
  mdserver::World::Self self_;
  std::unique_ptr<coord::Session> session_;
  SimExecutor executor_;
  std::unique_ptr<store::Index> index_;
  std::unique_ptr<meta::FileStore> files_;
  mdserver::World world_{host_.loop(), *session_, layout_, *files_, self_};
  meta::Service service_{world_};
  rpc::Server server_{host_.loop(), self_.identity};
  coord::Registration registration_{*session_, world_.timers(), world_.random(), self_.incarnation};
};

}  // namespace cantle::sim
