#include "cmd/partd/monitoring/load_tracker.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::partd {

std::string_view LoadTracker::record(const rpc::Answered& request, base::Duration took) {
  auto found = entries_.find(request.partition);
  if (found == entries_.end()) {
    auto described = describe_(request.partition);
    if (!described) return {};
    auto& totals = tables_[described->table];
    if (!totals) totals = std::make_shared<TableTotals>();
    found = entries_.emplace(request.partition, Entry{std::move(*described), totals}).first;
  }
  auto& [load, table] = found->second;
  const bool read = request.method == kRpc.get || request.method == kRpc.scan || request.method == kRpc.txn_get;
  (read ? load.reads : load.writes)++;
  (read ? table->reads : table->writes)++;
  load.bytes += request.bytes_in + request.bytes_out;
  load.time_us += std::chrono::round<std::chrono::microseconds>(took).count();
  return load.table;
}

// Tables go first, so that their totals outlive their last replica by one period and can still be scraped.
void LoadTracker::prune() {
  std::erase_if(tables_, [](const auto& entry) { return entry.second.use_count() == 1; });
  std::erase_if(entries_, [this](const auto& entry) { return !describe_(entry.first); });
}

std::vector<model::PartitionLoad> LoadTracker::partitions() const {
  std::vector<model::PartitionLoad> all;
  all.reserve(entries_.size());
  for (const auto& [id, entry] : entries_) all.push_back(entry.load);
  return all;
}

void LoadTracker::collect(metrics::Scrape& scrape) const {
  for (const auto& [name, totals] : tables_) {
    scrape.add("cantle_table_requests_total", totals->reads, {name, "read"});
    scrape.add("cantle_table_requests_total", totals->writes, {name, "write"});
  }
}

}  // namespace cantle::partd
