// Maintenance: background work on the index, one small transaction at a time.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/index/index_writer.h"
#include "cmd/partd/engine/log/deduplication.h"

namespace cantle::store {

class Maintenance {
 public:
  Maintenance(const Environment& env, Catalog& catalog, Health& health, IndexWriter& index_writer,
              Deduplication& deduplication, Applier& applier)
      : env_(env),
        catalog_(catalog),
        health_(health),
        index_writer_(index_writer),
        deduplication_(deduplication),
        applier_(applier) {}

  // Freeing continues without waiting for the next call while `writes` returns the same count.
  using WriteCount = std::function<uint64_t()>;
  void background(const WriteCount& writes = nullptr);
  void hash(const TenureId& id, std::function<void(base::Result<Engine::HashAt>)> done);

 private:
  void hash_round(const TenureId& id, const std::function<void(base::Result<Engine::HashAt>)>& done);
  void free_some(std::vector<Part> parts, const WriteCount& writes);
  void count_some(model::ExtentId extent, model::Interval interval);

  const Environment& env_;
  Catalog& catalog_;
  Health& health_;
  IndexWriter& index_writer_;
  Deduplication& deduplication_;
  Applier& applier_;

  bool background_busy_ = false, free_failed_ = false;
  std::optional<uint64_t> idle_at_;  // Catalog::extent_updates() when no extent needed work
};

}  // namespace cantle::store
