#include "cmd/respgate/changes/watch_barrier.h"

#include "lib/common/io/loop.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/read_stamp.h"

namespace cantle::respgate {

namespace {

constexpr size_t kBarrierReadKeys = 1000;
constexpr std::chrono::milliseconds kBarrierPoll{10};

}  // namespace

// A read of one partition needs no validation, so busy keys cannot make it fail or take locks.
base::Result<model::Lsn> lsn_of_read(const model::TxnValue& state) {
  if (state.found) return model::quorum_lsn(state.version);
  TRY_ASSIGN(const auto stamp, model::decode_stamp(state.stamp.value_or("")));
  return stamp.lsn;
}

void WatchBarrier::start(const std::set<std::string>& keys) {
  const auto map = table_.client().map_in_hand(table_.name());
  std::map<model::PartitionId, std::vector<std::string>> by_partition;
  for (const auto& key : keys) {
    const auto* partition = map ? model::find_by_key(*map, key) : nullptr;
    auto& part = by_partition[partition != nullptr ? partition->id : model::PartitionId()];
    part.push_back(key);
    if (part.size() == kBarrierReadKeys) read(std::exchange(part, {}));
  }
  for (auto& [partition, part] : by_partition)
    if (!part.empty()) read(std::move(part));
  poll(table_.client().loop().now() + table_.timeout());
}

void WatchBarrier::read(std::vector<std::string> keys) {
  ++reads_;
  table_.read_stamps(std::move(keys), {.timeout = table_.timeout()},
                     [self = shared_from_this()](const base::Result<Snapshot>& read) {
                       if (!read) return self->finish(base::fail(read.error()));
                       for (const auto& [key, state] : *read) {
                         const auto lsn = lsn_of_read(state);
                         if (!lsn) return self->finish(base::fail(lsn.error()));
                         self->targets_[key] = *lsn;
                       }
                       --self->reads_;
                       self->check();
                     });
}

// The log of an absent key may end with records that are not changes, and those do not end a watch's long poll.
void WatchBarrier::poll(base::Instant deadline) {
  table_.client().after(kBarrierPoll, [self = shared_from_this(), deadline] {
    self->check();
    if (self->finished()) return;
    const auto watch = self->watch_.lock();
    if (!watch || self->table_.client().loop().now() >= deadline)
      return self->finish(base::fail(base::Code::unavailable, "cannot follow the changes of a partition"));
    if (self->reads_ == 0) watch->resync();
    self->poll(deadline);
  });
}

void WatchBarrier::check() {
  if (const auto watch = watch_.lock())
    std::erase_if(targets_, [&](const auto& target) { return watch->has_passed(target.first, target.second); });
  if (reads_ == 0 && targets_.empty()) finish(base::ok());
}

void WatchBarrier::finish(const base::Status& status) {
  if (done_) std::exchange(done_, nullptr)(status);
}

}  // namespace cantle::respgate
