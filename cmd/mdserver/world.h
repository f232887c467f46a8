// World: the meta::Host of the daemon: what its logic does, over sockets, the coordination service and a disk.
//
// Threads: the loop's. Ownership: loop, session and files outlive it.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "lib/common/base/random.h"
#include "lib/common/io/loop.h"
#include "cmd/mdserver/meta/format_gate.h"
#include "cmd/mdserver/meta/host.h"
#include "cmd/mdserver/meta/node_watch.h"
#include "lib/common/rpc/identity.h"
#include "lib/common/rpc/peer.h"

namespace cantle::mdserver {

class World final : public meta::Host {
 public:
  struct Self {
    model::ServerId id;
    model::Incarnation incarnation;
    rpc::Identity identity;
  };
  World(io::Loop& loop, coord::Session& session, coord::Layout layout, meta::FileStore& files, Self self);

  const model::ServerId& self() const override { return self_.id; }
  model::Incarnation incarnation() const override { return self_.incarnation; }
  coord::Timers& timers() override { return timers_; }
  base::WallMs wall_ms() override { return loop_.wall_ms(); }
  base::Random& random() override { return random_; }
  coord::Session& session() override { return session_; }
  const coord::Layout& layout() const override { return layout_; }
  meta::FileStore& files() override { return files_; }
  const meta::NodesView& nodes() const override { return nodes_.view(); }
  void refresh_nodes(std::function<void(bool)> done) override { nodes_.refresh(std::move(done)); }
  void require_format(uint32_t format, const meta::FormatGate::Done& done) override { gate_.require(format, done); }

  void store(const model::ServerId& to, const model::MdStore& request, base::Duration timeout,
             Done<model::MdStoreReply> done) override;
  void fetch(const model::ServerId& to, const model::MdFetch& request, base::Duration timeout,
             Done<model::MdFetchReply> done) override;
  void storage_usage(const model::ServerId& partd, const Done<model::StorageUsage>& done) override;
  void abort(const model::ServerId& to, const model::MdAbort& request) override;
  void tell_changed(const model::ServerId& partd, const model::MapChanged& message) override;

  meta::NodeWatch& node_watch() { return nodes_; }
  meta::FormatGate& format_gate() { return gate_; }

 private:
  rpc::Peer* peer(const model::ServerId& to);
  template <class Reply>
  void call(const model::ServerId& to, std::string_view method, std::string params, base::Duration timeout,
            Done<Reply> done);

  io::Loop& loop_;
  coord::Session& session_;
  coord::Layout layout_;
  meta::FileStore& files_;
  Self self_;
  coord::LoopTimers timers_;
  base::SystemRandom random_;
  meta::NodeWatch nodes_;
  meta::FormatGate gate_{session_, layout_, timers_};
  std::map<model::ServerId, std::unique_ptr<rpc::Peer>> peers_;
};

}  // namespace cantle::mdserver
