// EmptyStore: a table without records or deadlines, for commands whose keys are all in their Workspace.
#pragma once

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "cmd/respgate/replay/memory_meter.h"
#include "cmd/respgate/tree/page_cache.h"
#include "cmd/respgate/txn/store.h"
#include "lib/redis/keys.h"

namespace cantle::respgate::replay {

class EmptyStore final : public Store {
 public:
  // Commands run in this database. None can name it, so every access to another database is noticed.
  static constexpr uint8_t kDatabase = kDatabases;
  static auto out_of_scope() { return base::fail(base::Code::invalid, "it scans keys or uses another database"); }

  base::Result<model::TxnReply> transact(std::vector<model::TxnOp> gets, const Reserve&) override {
    for (const auto& get : gets)
      if (database_of(get.key)) return out_of_scope();
    return model::TxnReply{.committed = true, .values = std::vector<model::TxnValue>(gets.size())};
  }
  base::Result<model::ScanReply> scan(model::ScanRequest) override { return out_of_scope(); }
  base::Status write(std::vector<model::BatchOp>) override { return out_of_scope(); }

  const std::string& table() const override { return table_; }
  const model::KeyMapping& mapping() const override {
    model::Metadata map;
    map.keyspace = model::Keyspace::hash;
    return model::key_mapping(map);
  }
  PageCache& page_cache() override { return cache_; }
  size_t staging_bytes() const override { return SIZE_MAX; }
  base::Random& random() override { return random_; }
  base::WallMs wall_ms() override { return static_cast<base::WallMs>(time_ms); }
  base::Instant now() override { return {}; }
  base::Result<int64_t> clock_offset_ms(const std::string&, bool) override { return 0; }
  void extend_deadline() override {}
  void renew_deadline() override {}
  bool may_be_standby() override { return false; }
  void release(std::vector<model::TxnOp>, const model::Reservation&) override {}
  std::vector<base::Status> probe(const std::vector<std::vector<std::string>>& key_sets) override {
    return std::vector<base::Status>(key_sets.size());
  }
  base::Result<base::Duration> pause() override { return base::Duration(0); }
  bool use_memory(size_t bytes) override {
    return memory.add(bytes - std::min(bytes, std::exchange(run_bytes_, bytes)));
  }
  base::Status begin_run() override {
    run_bytes_ = 0;
    return base::ok();
  }

  int64_t time_ms = 0;
  MemoryMeter memory;

 private:
  const std::string table_ = "replay";
  size_t run_bytes_ = 0;  // as last reported
  PageCache cache_;
  base::SeededRandom random_{1};
};

}  // namespace cantle::respgate::replay
