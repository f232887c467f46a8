#include "lib/client/txn/renewer.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "lib/client/cancellation.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/messages/large_txn.h"

namespace cantle::client {

Renewer::Renewer(Client& client, base::Duration timeout, const Contention& run)
    : client_(client),
      timeout_(timeout),
      run_(run),
      until_(client.loop().now() + std::max(timeout, model::kLargeTxnTimeout)) {}

void Renewer::add(const std::vector<model::TxnOp>& reads) {
  for (const auto& op : reads) {
    const auto map = client_.map_in_hand(op.table);
    const auto* partition = map ? map->find(model::txn_routing_key(*map, op)) : nullptr;
    if (partition == nullptr) continue;
    if (held_.empty()) renew_later();
    auto& read = held_[partition->id];
    if (!read.key.empty()) continue;  // a key costs less to read than a range
    read = op.key.empty() ? op : model::TxnOp{.table = op.table, .key = op.key, .head = 0};
  }
}

void Renewer::renew_later() {
  client_.after(std::chrono::milliseconds(model::kReservationDefaultMs / 2), [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (!self || self->client_.loop().now() >= self->until_) return;
    self->send(self->run_.for_read(self->client_.loop().wall_ms()), [self](const base::Result<model::TxnReply>& reply) {
      if (!self->released_) return self->renew_later();
      if (reply) self->release();  // the renewal may have arrived after the release
    });
  });
}

void Renewer::release() {
  const Cancellation::Scope always({});
  stop();
  released_ = true;
  if (!held_.empty()) send(run_.for_commit(client_.loop().wall_ms()), [](const base::Result<model::TxnReply>&) {});
}

void Renewer::send(const std::optional<model::Reservation>& reservation, const Done<model::TxnReply>& done) {
  std::vector<model::TxnOp> reads;
  reads.reserve(held_.size());
  for (const auto& [partition, read] : held_) reads.push_back(read);
  client_.txn(std::move(reads), {.timeout = timeout_, .reservation = reservation, .renew = !released_}, done);
}

}  // namespace cantle::client
