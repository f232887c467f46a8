// ClusterStore: a Store that sends requests to the cluster and suspends its fiber until they finish.
//
// Only a few long transactions run at once, in order of arrival. That bounds the delay of short commands.
#pragma once

#include <list>

#include "cmd/respgate/server/table.h"
#include "cmd/respgate/shared/logic/lease_history.h"
#include "cmd/respgate/tree/damage_watch.h"
#include "cmd/respgate/tree/page_cache.h"
#include "cmd/respgate/txn/fibers.h"
#include "cmd/respgate/txn/logic/memory_budget.h"
#include "cmd/respgate/txn/logic/value_predictor.h"
#include "cmd/respgate/txn/store.h"

namespace cantle::client {
class InstantScan;
class ReadAhead;
}  // namespace cantle::client

namespace cantle::respgate {

// Shared by the transactions of a gateway.
struct TxnResources {
  PageCache page_cache = PageCache();
  size_t staging_bytes = model::kTxnBytesMax;
  std::list<const Store*> heavy{};
  MemoryBudget memory = MemoryBudget();
  struct ClockSample {
    base::Instant sent{}, received{};
    base::WallMs server_ms = 0;  // 0: unknown
  };
  ClockSample clock{};
  base::Instant clock_retry_at{};  // for callers that can do without a new sample
  bool clock_wrong = false;
  DamageWatch damage{};
  size_t piece_ops = 0;  // see client::TxnOptions
  ValuePredictor predictor{};
  std::function<void(const Garbage&)> on_garbage{};
  LeaseHistory leases{};
  client::Client* own_client = nullptr;  // if set, it reads the list of damaged keys instead of the caller's
};

class ClusterStore final : public Store {
 public:
  ClusterStore(const Table& served, Fiber& fiber, TxnResources& resources, base::Instant deadline);
  ~ClusterStore() override;

  const std::string& table() const override { return table_.name(); }
  bool may_store_field_ttls() const override;
  const model::KeyMapping& mapping() const override;
  model::PartitionId partition_of(const std::string& key) const override;
  PageCache& page_cache() override { return resources_.page_cache; }
  ValuePredictor* predictor() override;
  size_t staging_bytes() const override { return resources_.staging_bytes; }
  void note_garbage(const Garbage& garbage) override;
  std::string site() const override;
  LeaseHistory* leases() override { return &resources_.leases; }
  base::Random& random() override;
  base::WallMs wall_ms() override;
  base::Instant now() override;

  base::Result<model::TxnReply> transact(std::vector<model::TxnOp> ops, const Reserve& reservation) override;
  base::Result<model::TxnReply> commit(std::vector<model::TxnOp> ops, const Reserve& reservation, bool drain) override;
  void renew(const std::vector<model::TxnOp>& reads, const model::Reservation& reservation) override;
  base::Result<model::ScanReply> scan(model::ScanRequest request) override;
  void begin_instant_scan() override;
  base::Status write(std::vector<model::BatchOp> ops) override;
  base::Result<int64_t> clock_offset_ms(const std::string& key, bool required) override;
  void extend_deadline() override;
  void renew_deadline() override;
  void use_large_deadline() override;
  bool may_be_standby() override;
  void release(std::vector<model::TxnOp> reads, const model::Reservation& reservation) override;
  std::vector<base::Status> probe(const std::vector<std::vector<std::string>>& key_sets) override;
  base::Result<base::Duration> pause() override;
  base::Status sleep_for(base::Duration time) override;
  bool use_memory(size_t bytes) override;
  base::Status begin_run() override;

 private:
  template <class T, class Start>
  base::Result<T> await(const Start& start);
  base::Result<base::Duration> time_left();
  base::Result<model::TxnReply> compare_and_swap(model::TxnOp& change, model::TxnOp& check, base::Duration timeout);
  base::Result<model::TxnReply> read_snapshot(const std::vector<model::TxnOp>& ops, base::Duration timeout);
  base::Result<base::WallMs> read_server_time(const std::string& key);
  base::Status sample_clock(const std::string& key, bool required);
  base::Status wait_for_heavy_slot();

  const Table& table_;
  Fiber& fiber_;
  TxnResources& resources_;
  io::Loop& loop_;
  client::MapPtr map_;
  base::Instant deadline_, resumed_;
  base::Duration running_{0};  // until resumed_
  MemoryBudget::Share memory_{resources_.memory};
  size_t reserved_bytes_ = 0;  // for the runs after a refusal
  bool large_ = false, heavy_ = false, sent_ = false;
  std::unique_ptr<client::ReadAhead> pages_;
  std::unique_ptr<client::InstantScan> instant_;
  std::optional<base::Instant> restart_deadline_;  // set when an instant scan first loses its snapshot
};

}  // namespace cantle::respgate
