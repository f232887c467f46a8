// Table: the installed and settled maps of one table, and the partitions served here. Tables: all of them.
//
// A map is settled once every append that began under an older map has ended, and the store has done what the map
// asked for (S43, S45). Such work pins a transaction number. A write that only waits for other replicas needs no pin,
// because it is recounted under each new map.
//
// Invariants
//   * Installed and settled maps only move forward, and every unpin() matches a pin.
//   * A table is removed only if it is dropped and no pin, write or replica refers to it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "cmd/partd/push/logic/context.h"
#include "cmd/partd/reconcile/logic/reconciler.h"

namespace cantle::proto::push {

class Replica;

class Table {
 public:
  using MapPtr = std::shared_ptr<const model::Metadata>;
  struct Served {
    const model::Partition* partition = nullptr;
    Replica* replica = nullptr;
  };

  Table(const Context& ctx, const TableUuid& uuid) : ctx_(ctx), uuid_(uuid) {}

  const TableUuid& uuid() const { return uuid_; }
  const std::string& name() const { return name_; }
  void set_name(const std::string& name) { name_ = name; }
  const MapPtr& map() const { return map_; }  // null until one is installed
  TxnSeq txnseq() const { return map_->txnseq; }
  bool active() const { return map_ && !map_->dropped; }
  MapPtr install(MapPtr map);  // returns the previous map
  void mark_dropped();
  void fetch(TxnSeq at_least);  // rate-limited
  model::Envelope envelope(const PartitionId& partition, const AssignmentId& from, const AssignmentId& to) const;

  TxnSeq pin_installed() { return pin(txnseq()); }             // newer maps cannot settle
  TxnSeq pin_previous() { return pin({txnseq().value - 1}); }  // nor can the installed one
  bool unpin(TxnSeq at);                                       // true if it was the last pin at `at`
  bool settle();                                               // true if settled() advanced
  bool pinned() const { return !pins_.empty(); }
  TxnSeq settled() const { return settled_; }
  const MapPtr& oldest_map() const { return maps_.begin()->second; }  // the settled one, if any has settled

  const std::vector<Served>& served() const { return served_; }  // in key order
  const Served* find_served(std::string_view key) const {
    auto it = std::upper_bound(served_.begin(), served_.end(), key,
                               [](std::string_view k, const Served& s) { return k < s.partition->interval.begin; });
    if (it == served_.begin()) return nullptr;
    --it;
    return it->partition->interval.contains(key) ? &*it : nullptr;
  }
  void set_served(std::vector<Served> served) { served_ = std::move(served); }
  void update_served(const model::Partition& p, Replica* replica);  // null: not served here
  void stop_serving(const Replica* replica) {
    std::erase_if(served_, [&](const Served& s) { return s.replica == replica; });
  }
  // The inputs and targets of merges that wait for an input to be created. The reconciler skips them.
  std::set<PartitionId>& deferred() { return deferred_; }

 private:
  TxnSeq pin(TxnSeq at) {
    pins_[at]++;
    return at;
  }

  const Context& ctx_;
  TableUuid uuid_;
  std::string name_;
  MapPtr map_;
  std::map<TxnSeq, MapPtr> maps_;  // the settled map and newer ones
  std::map<TxnSeq, uint32_t> pins_;
  TxnSeq settled_, fetching_;
  base::Instant next_fetch_;
  std::vector<Served> served_;
  std::set<PartitionId> deferred_;
};

struct NameHash : std::hash<std::string_view> {
  using is_transparent = void;
};

class Tables {
 public:
  explicit Tables(const Context& ctx) : ctx_(ctx) {}

  // Finds or adds the table. A table that was dropped and created again has a new UUID and takes over the name.
  Table& open(const std::string& name, const TableUuid& uuid);
  void forget(const TableUuid& uuid);
  Table* find(std::string_view name) const;
  Table* find(const TableUuid& uuid) const;
  const auto& all() const { return by_uuid_; }
  std::vector<std::string> active_names() const;
  std::set<ServerId> servers() const;  // of the partitions served here, including their split children

 private:
  const Context& ctx_;
  std::map<TableUuid, std::unique_ptr<Table>> by_uuid_;
  std::unordered_map<std::string, Table*, NameHash, std::equal_to<>> by_name_;
};

using reconcile::assignment_in;

}  // namespace cantle::proto::push
