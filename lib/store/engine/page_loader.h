// PageLoader: keeps reads that would wait for the disk off the event loop.
//
// A read thread brings a record's pages into memory, and the request is then served on the loop like any other. It
// therefore sees the state of that moment, and needs no snapshot of its own.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lib/store/engine/readers.h"

namespace cantle::store {

// Keys are loaded in batches: all reads of a batch are started before the first is waited for.
constexpr size_t kLoadBatchKeys = 32;

class PageLoader {
 public:
  PageLoader(const Environment& env, Catalog& catalog, Readers& readers)
      : env_(env), catalog_(catalog), readers_(readers) {}

  void load(const model::PartitionId& partition, std::span<const std::string_view> keys, std::function<void()> done);
  uint64_t loaded() const { return loaded_; }

 private:
  struct Batch {
    std::vector<std::pair<model::ExtentId, std::string>> keys;
    std::vector<std::function<void()>> done;
  };
  void start();

  const Environment& env_;
  Catalog& catalog_;
  Readers& readers_;
  Batch next_;
  uint64_t loaded_ = 0;  // keys
};

}  // namespace cantle::store
