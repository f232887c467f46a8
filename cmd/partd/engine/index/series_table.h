// SeriesTable: what became visible of the clients' series (lib/model/series.h) and is not in the index yet. It goes
// with a half of the overlay: what the half's records say of their clients.
//
// Invariants
//   * One window a client and tenure, in the order of the index's keys. A window is a join, so that it does not matter
//     how much of it the index has already.
//
// Threads: one at a time; once the half is sealed it does not change, and more may read it.
// Units: bytes() is what it takes in memory, about.
#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "cmd/partd/engine/state/map_lookup.h"
#include "lib/common/model/series.h"
#include "lib/store/index/rows.h"

namespace cantle::store {

class SeriesTable {
 public:
  void add(const SeriesKey& key, const model::SeriesEntry& entry) {
    auto& window = lookup_.in(rows_, key);
    stored_ -= window.stored();
    window.add(entry);
    stored_ += window.stored();
  }
  const model::SeriesWindow* find(const SeriesKey& key) const {
    const auto it = rows_.find(key);
    return it == rows_.end() ? nullptr : &it->second;
  }
  void prefetch(const SeriesKey& key) const { lookup_.prefetch(key); }
  const std::map<SeriesKey, model::SeriesWindow>& rows() const { return rows_; }
  uint64_t bytes() const { return rows_.size() * kRowBytes + stored_ * sizeof(model::SeriesEntry); }

 private:
  struct Hash {
    size_t operator()(const SeriesKey& key) const {
      return absl::Hash<std::pair<size_t, uint64_t>>()({key.partition.hash(), key.client});
    }
  };
  static constexpr uint64_t kRowBytes = 176;  // of a window without entries
  std::map<SeriesKey, model::SeriesWindow> rows_;
  MapLookup<SeriesKey, model::SeriesWindow, Hash> lookup_;
  uint64_t stored_ = 0;  // entries
};

}  // namespace cantle::store
