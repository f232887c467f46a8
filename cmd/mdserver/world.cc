#include "cmd/mdserver/world.h"

#include "lib/client/servers.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/rpc/pooled_peer.h"
#include "lib/common/wire/codec.h"

namespace cantle::mdserver {

World::World(io::Loop& loop, coord::Session& session, coord::Layout layout, meta::FileStore& files, Self self)
    : loop_(loop),
      session_(session),
      layout_(layout),
      files_(files),
      self_(std::move(self)),
      timers_(loop),
      nodes_(session, layout, timers_) {}

// Null when its address is not known.
rpc::Peer* World::peer(const model::ServerId& to) {
  const auto it = nodes_.actives().find(to);
  if (it == nodes_.actives().end()) return nullptr;
  const auto address = client::ServerEntry{to, it->second, true}.address();
  if (!address) return nullptr;
  return &rpc::pooled_peer(peers_[to], loop_, *address, self_.identity);
}

template <class Reply>
void World::call(const model::ServerId& to, std::string_view method, std::string params, base::Duration timeout,
                 Done<Reply> done) {
  auto* p = peer(to);
  if (p == nullptr) {
    nodes_.refresh([](bool) {});
    loop_.defer(
        [done = std::move(done), to] { done(base::fail(base::Code::unavailable, to.name + " is not registered")); });
    return;
  }
  p->transfer(method, params, timeout, [done = std::move(done)](base::Result<std::string_view> bytes) {
    done(bytes.and_then(wire::decode<Reply>));
  });
}

void World::store(const model::ServerId& to, const model::MdStore& request, base::Duration timeout,
                  Done<model::MdStoreReply> done) {
  call<model::MdStoreReply>(to, kRpc.md_store, wire::encode(request), timeout, std::move(done));
}

void World::fetch(const model::ServerId& to, const model::MdFetch& request, base::Duration timeout,
                  Done<model::MdFetchReply> done) {
  call<model::MdFetchReply>(to, kRpc.md_fetch, wire::encode(request), timeout, std::move(done));
}

void World::storage_usage(const model::ServerId& partd, const Done<model::StorageUsage>& done) {
  call<model::StorageUsage>(partd, kRpc.storage_usage, "", meta::kFetchTimeout, done);
}

void World::abort(const model::ServerId& to, const model::MdAbort& request) {
  if (auto* p = peer(to)) p->notify(kRpc.md_abort, wire::encode(request));
}

void World::tell_changed(const model::ServerId& partd, const model::MapChanged& message) {
  if (auto* p = peer(partd)) p->notify(kRpc.map_changed, wire::encode(message));
}

}  // namespace cantle::mdserver
