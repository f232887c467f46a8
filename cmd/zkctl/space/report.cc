#include "cmd/zkctl/space/report.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "cmd/zkctl/page/units.h"
#include "cmd/zkctl/reach.h"
#include "lib/common/model/horizon.h"
#include "lib/common/model/map/table_config.h"

namespace cantle::zkctl::space {
namespace {

// Less than these is normal on a busy server.
constexpr uint64_t kNotableLag = 1000, kNotableFreeBytes = uint64_t{4} << 20;

template <class Item>
uint64_t sum_of(const std::vector<Item>& items, uint64_t Item::*field) {
  uint64_t sum = 0;
  for (const auto& item : items) sum += item.*field;
  return sum;
}

bool is_reshaping(const model::Partition& p) {
  return p.state != model::PartitionState::active || !p.moves.empty() ||
         std::ranges::any_of(p.assignments, [](const auto& a) { return a.state != model::AssignmentState::available; });
}

class HoldFinder {
 public:
  HoldFinder(const model::StatusReply& status, const model::StorageUsage& usage, const ClusterFacts& cluster)
      : status_(status), usage_(usage), cluster_(cluster) {}

  std::vector<Hold> find(uint64_t free_page_bytes) {
    check_journal();
    std::set<model::TableUuid> with_tombstones;
    for (const auto& table : usage_.tables)
      if (table.tombstones > 0) with_tombstones.insert(table.table);
    for (const auto& table : status_.tables)
      if (with_tombstones.contains(table.uuid)) check_tombstones(table);
    check_trash();
    check_retired_replicas();
    check_free_pages(free_page_bytes);
    return std::move(holds_);
  }

 private:
  void check_journal() {
    const auto& reason = space_.journal_hold;
    if (reason == "retention")
      check_retention();
    else if (reason == "checkpoint")
      add({"journal", reason, "recent writes are kept for crash recovery until two checkpoints cover them",
           "none needed; later writes release them"});
    else if (reason == "snapshot")
      add({"journal", reason, "a replica that is copying a snapshot needs the log after it", "wait for the copy"});
    else if (reason == "uncommitted")
      add({"journal", reason, "a quorum log has blocks that are not committed and applied",
           "run zkctl status, and start the servers of partitions without a leader"});
    else if (reason == "scan")
      add({"journal", reason, "a consistent scan or backup reads values from it", "wait for it, or stop it"});
  }

  void check_retention() {
    const auto limits = period_text(space_.retention_ms) + " or " + bytes_text(space_.retention_bytes);
    add({"journal", "retention", "quorum logs and unreplicated push writes are kept up to " + limits,
         "lower partd's --retention-hours or --retention-mib; watches, archives and mirrors can then lag less"});
    check_clock("journal");
    for (const auto& table : status_.tables)
      for (const auto& replica : table.partitions)
        if (!replica.quorum && replica.lag > 0U) check_push_lag(table.name, replica);
  }

  void check_push_lag(const std::string& table, const model::StatusPartition& replica) {
    const auto map = cluster_.map(table);
    const auto* partition = map ? map->find(replica.id) : nullptr;
    const bool peer_down = partition != nullptr && check_peers("journal", table, *partition);
    if (status_.pusher == "missing")
      add({"journal", "no-replpush", "no replpush is sending this server's writes", "start replpush on " + name()},
          table);
    else if (!peer_down && replica.lag >= kNotableLag)
      add({"journal", "replica-lag", "another replica is lagging", "wait, or run zkctl explain TABLE"}, table);
  }

  void check_tombstones(const model::StatusTable& table) {
    const auto hold = [&](const char* reason, const std::string& text, const char* fix) {
      add({"tombstones", reason, text, fix}, table.name);
    };
    const auto map = cluster_.map(table.name);
    if (!map) return hold("unknown", "the partition map could not be read", "run zkctl status, or raise --timeout");
    const uint64_t grace_s = model::number_option(*map, "tombstone_grace");
    if (grace_s == 0)
      return hold("disabled", "tombstone_grace is 0, so they are kept forever",
                  "run zkctl table set TABLE tombstone_grace DURATION");
    const bool may_be_shorter =
        map->replication == model::Replication::quorum && !map->options.contains("tombstone_grace");
    hold("grace", "the grace period is " + std::string(may_be_shorter ? "up to " : "") + period_text(grace_s * 1000),
         "wait, or run zkctl table set TABLE tombstone_grace DURATION");
    if (map->replication != model::Replication::push) return;
    for (const auto& replica : table.partitions) {
      const auto* partition = map->find(replica.id);
      if (partition == nullptr) continue;
      check_peers("tombstones", table.name, *partition);
      if (is_reshaping(*partition))
        hold("reshaping", "collection pauses during a split, merge or move", "wait, or run zkctl explain TABLE");
    }
  }

  // True if another replica of the partition is down.
  bool check_peers(const char* space, const std::string& table, const model::Partition& partition) {
    bool found = false;
    for (const auto& a : partition.assignments) {
      if (!cluster_.down.contains(a.server) && std::ranges::count(status_.unreachable, a.server) == 0) continue;
      found = true;
      const auto& peer = a.server.name;
      add({space, "replica-down", "kept for " + peer + ", which is down or unreachable",
           "bring " + peer + " back; if it is lost, run zkctl node dead " + peer},
          table);
    }
    return found;
  }

  void check_trash() {
    const auto purge = "run zkctl trash purge --server " + name() + " --accept-loss";
    const auto has_files = [&](std::string_view kind) {
      return std::ranges::count(usage_.files, kind, &model::TrashFiles::kind) > 0;
    };
    if (!usage_.trash.empty() || has_files("log")) {
      add({"trash", "expiry", "dropped replicas and truncated log blocks are kept for partd's --trash-hours",
           "see zkctl trash list; wait, or " + purge + ", which prevents zkctl table undrop"});
      check_clock("trash");
    }
    if (has_files("index"))
      add({"trash", "discarded-index", "the index that a rebuild discarded never expires",
           "once zkctl status reports no problems, " + purge});
    if (usage_.freeing) add({"trash", "freeing", "purged replicas are still being deleted from the index", "wait"});
  }

  void check_clock(const char* space) {
    if (!space_.clock_confirmed)
      add({space, "clock", "nothing expires until other servers confirm this server's clock",
           "correct the clock, or start the other servers"});
  }

  void check_retired_replicas() {
    for (const auto& table : status_.tables)
      if (std::ranges::any_of(table.partitions, [](const auto& p) { return p.state == "kept"; }))
        add({"records", "retired", "retired replicas are kept until their successors have the data",
             "wait, or run zkctl status"},
            table.name);
  }

  void check_free_pages(uint64_t bytes) {
    const auto compact = "run zkctl node compact " + name();
    for (const uint64_t pid : space_.long_readers) {
      const auto reader = pid == 0 ? "a scan, backup or replica copy" : "process " + std::to_string(pid);
      add({"free-pages", "reader", reader + " holds an old index snapshot, so pages cannot be reused",
           "let it finish or stop it, then " + compact});
    }
    if (bytes >= kNotableFreeBytes)
      add({"free-pages", "reuse", "the index keeps free pages for later writes",
           usage_.compacting ? "wait for the running compaction" : compact});
  }

  // Tables with the same hold share one entry.
  void add(Hold hold, const std::string& table = "") {
    auto it = std::ranges::find_if(holds_, [&](const Hold& h) { return h.space == hold.space && h.text == hold.text; });
    if (it == holds_.end()) it = holds_.insert(it, std::move(hold));
    if (!table.empty()) it->tables.insert(table);
  }
  const std::string& name() const { return status_.server.name; }

  const model::StatusReply& status_;
  const model::StorageUsage& usage_;
  const model::SpaceReport space_ = usage_.space.value_or(model::SpaceReport{});
  const ClusterFacts& cluster_;
  std::vector<Hold> holds_;
};

}  // namespace

Report make_report(const model::StatusReply& status, const model::StorageUsage& usage, const ClusterFacts& cluster) {
  Report r;
  const auto space = usage.space.value_or(model::SpaceReport{});
  r.free_page_bytes = space.free_page_bytes;
  r.journal_bytes = space.journal_bytes;
  r.index_bytes = usage.index_disk_bytes - std::min(usage.index_disk_bytes, space.free_page_bytes);
  r.disk_free_bytes = status_count(status, "disk_free_bytes");
  r.trash_file_bytes = sum_of(usage.files, &model::TrashFiles::bytes);
  r.records = sum_of(usage.tables, &model::TableUsage::records);
  r.live_logical_bytes = sum_of(usage.tables, &model::TableUsage::bytes);
  r.tombstones = sum_of(usage.tables, &model::TableUsage::tombstones);
  r.trash_logical_bytes = sum_of(usage.trash, &model::TableUsage::bytes);
  r.exact = std::ranges::all_of(usage.tables, &model::TableUsage::exact) &&
            std::ranges::all_of(usage.trash, &model::TableUsage::exact);
  r.holds = HoldFinder(status, usage, cluster).find(space.free_page_bytes);
  return r;
}

}  // namespace cantle::zkctl::space
