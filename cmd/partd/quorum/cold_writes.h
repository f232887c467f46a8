// ColdWrites: conditional writes whose record has to be read from disk first. Later writes to the same partition queue
// behind them, so that writes keep the order in which they arrived.
#pragma once

#include <deque>
#include <functional>
#include <span>
#include <unordered_map>

#include "cmd/partd/engine/engine.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd::quorum {

constexpr size_t kColdWritesMax = 16384;
constexpr size_t kColdWriteBytesMax = size_t{64} << 20;

class ColdWrites {
 public:
  explicit ColdWrites(store::Engine& engine) : engine_(engine) {}

  // `reads`: the keys whose records the write depends on.
  bool must_wait(const model::PartitionId& partition, std::span<const std::string_view> reads) const;
  // overloaded: `go` is not called.
  base::Status add(const model::PartitionId& partition, std::span<const std::string_view> reads, size_t bytes,
                   std::function<void()> go);
  bool empty() const { return count_ == 0; }

 private:
  struct Write {
    bool loaded = false;
    size_t bytes = 0;
    std::function<void()> go;
  };
  void release(const model::PartitionId& partition);

  store::Engine& engine_;
  std::unordered_map<model::PartitionId, std::deque<Write>> queues_;
  size_t count_ = 0, bytes_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::quorum
