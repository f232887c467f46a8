#include "cmd/partd/quorum/pipe_outbox.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::partd::quorum {

namespace {
// The receiver handles no entry until the whole batch has arrived, which takes time on a narrow link.
constexpr size_t kPipeBatchBytes = size_t{16} << 10;
}  // namespace

PipeOutbox::Peer& PipeOutbox::peer(const model::ServerId& server) {
  if (const auto it = peers_.find(server); it != peers_.end()) return it->second;
  auto& added = peers_[server];
  added.server = server;
  return added;
}

wire::PipeBatchWriter* PipeOutbox::batch_for(const model::ServerId& to, size_t bytes, LinkStream stream) {
  auto& p = peer(to);
  if (p.lanes == nullptr) p.lanes = links_.stream_lanes(to);
  const bool batched = p.lanes != nullptr && p.lanes->stays_small(stream.id, bytes);
  if (!batched || p.batch.size() + bytes > kPipeBatchBytes) send(p);
  if (!batched) return nullptr;
  if (!std::exchange(p.unflushed, true)) {
    if (unflushed_.empty()) loop_.flush_soon(*this);
    unflushed_.push_back(&p);
  }
  return &p.batch;
}

void PipeOutbox::send(Peer& to) {
  if (to.batch.size() == 0) return;
  links_.notify(to.server, kRpc.pipe_batch, to.batch.params());
  to.batch.clear();
}

void PipeOutbox::flush() {
  before_flush_();
  for (auto* p : unflushed_) {
    p->unflushed = false;
    send(*p);
  }
  unflushed_.clear();
}

}  // namespace cantle::partd::quorum
