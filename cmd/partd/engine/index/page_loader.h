// PageLoader: keeps reads that would wait for the disk off the event loop.
//
// A read thread brings a record's pages into memory, and the request is then served on the loop like any other. It
// therefore sees the state of that moment. If the index has not changed meanwhile, it reuses the thread's lookup.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/partd/engine/index/readers.h"

namespace cantle::store {

// Keys are loaded in batches: all reads of a batch are started before the first is waited for. Each batch has a
// fixed cost, so the next one keeps growing while all read threads are busy or this many keys are being loaded.
constexpr size_t kLoadBatchKeys = 16;

class PageLoader {
 public:
  PageLoader(const Environment& env, Catalog& catalog, Readers& readers)
      : env_(env), catalog_(catalog), readers_(readers) {}

  // Brings the keys' records into memory. `done` runs on the loop, never inside the call.
  void load(const model::PartitionId& partition, std::span<const std::string_view> keys, std::function<void()> done);
  // Cheaper, but only a get from within `done` is sure not to wait for the disk.
  void load_for_get(const model::PartitionId& partition, std::string_view key, std::function<void()> done);
  // Readers::get() without blocking the loop.
  void get_async(const model::PartitionId& partition, std::string_view key,
                 std::function<void(base::Result<std::optional<Fetched>>)> done);
  uint64_t loaded() const { return loaded_; }

 private:
  struct Batch {
    std::vector<std::string> keys;  // of Db::records
    bool only_gets = true;
    std::vector<std::function<void()>> done;
    LoadedRows rows;
    void read(Reader& reader);  // on a read thread
  };
  void add(const model::PartitionId& partition, std::span<const std::string_view> keys, std::function<void()> done);
  void start_next();
  void start_if_idle();
  void start(const std::shared_ptr<Batch>& batch);
  void finish(const std::shared_ptr<Batch>& batch);
  void answer(const std::shared_ptr<Batch>& batch, size_t from);

  const Environment& env_;
  Catalog& catalog_;
  Readers& readers_;
  Batch next_;
  size_t running_ = 0;  // batches
  size_t running_keys_ = 0;
  uint64_t loaded_ = 0;  // keys
};

}  // namespace cantle::store
