// MemoryStore: a hash table in memory, with the servers' checks and limits.
#pragma once

#include <functional>

#include "cmd/respgate/data/view.h"
#include "cmd/respgate/tree/page_cache.h"
#include "cmd/respgate/txn/logic/value_predictor.h"
#include "cmd/respgate/txn/store.h"

namespace cantle::respgate {

class MemoryStore final : public Store {
 public:
  using Ops = std::vector<model::TxnOp>;

  void put(const std::string& key, std::string record, std::optional<uint64_t> expires_ms = {});
  void clear_cache() { cache_.emplace(); }

  const std::string& table() const override { return table_; }
  bool may_store_field_ttls() const override { return has_format_4; }
  bool may_be_standby() override { return standby; }
  const model::KeyMapping& mapping() const override;
  PageCache& page_cache() override { return cache_ ? *cache_ : cache_.emplace(); }
  ValuePredictor* predictor() override { return values; }
  size_t staging_bytes() const override { return model::kTxnBytesMax; }
  void note_garbage(const Garbage& garbage) override { sweep_list.add(garbage, steady_time); }
  base::Random& random() override { return random_; }
  base::WallMs wall_ms() override { return static_cast<base::WallMs>(time_ms + clock_error_ms); }
  base::Instant now() override { return steady_time; }
  base::Result<model::TxnReply> transact(Ops ops, const Reserve& reservation) override;
  base::Result<model::TxnReply> commit(Ops ops, const Reserve& reservation, bool drain) override;
  void renew(const Ops&, const model::Reservation&) override { ++renewals; }
  void use_large_deadline() override { has_large_deadline = true; }
  base::Result<model::ScanReply> scan(model::ScanRequest request) override;
  base::Status write(std::vector<model::BatchOp> batch) override;
  base::Result<int64_t> clock_offset_ms(const std::string&, bool) override { return -clock_error_ms; }
  void extend_deadline() override {}
  void renew_deadline() override {}
  void release(Ops, const model::Reservation&) override {}
  std::vector<base::Status> probe(const std::vector<std::vector<std::string>>& key_sets) override;
  base::Result<base::Duration> pause() override { return base::Duration(0); }
  bool use_memory(size_t bytes) override { return !on_memory || on_memory(bytes); }
  base::Status begin_run() override { return base::ok(); }

  Snapshot records;
  ValuePredictor* values = nullptr;
  bool standby = false;
  bool has_format_4 = true;  // false: the stored option is still 2 or 3
  int64_t time_ms = 1'700'000'000'000;
  int64_t clock_error_ms = 0;                                       // of the gateway
  size_t reads = 0, commits = 0, batches = 0, reserving_reads = 0;  // requests
  size_t bytes_read = 0, renewals = 0;
  size_t reserved_keys = 0;
  bool may_reserve = true;
  bool full = false, has_large_deadline = false;
  base::Instant steady_time{};
  Ops last_commit;
  // Called before each transaction, except those that it runs itself. Its error fails the request.
  std::function<base::Status(const Ops&)> before_request;
  std::function<bool(size_t)> on_memory;
  std::function<void(const model::ScanReply&)> on_scan;
  std::string hash_function = "murmur3";
  SweepList sweep_list;

 private:
  model::TxnValue state_of(const std::string& key) const;
  bool holds(const model::TxnOp& check) const;
  base::Status check_space() const;
  void apply(const model::TxnOp& op);

  const std::string table_ = "t";
  std::optional<PageCache> cache_;
  base::SeededRandom random_{1};
  uint64_t lsn_ = 0;
  bool in_hook_ = false;
};

}  // namespace cantle::respgate
