#include "lib/api/txn/scanned_writes.h"

#include <iterator>
#include <utility>

#include "lib/api/convert.h"
#include "lib/client/scan/logic/bound_cursor.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/scan_filter.h"

namespace cantle::api {

void ScannedWrites::update(const WriteChanges& changes) {
  for (const auto& keys : changes.ranges) keys ? deleted_.add(*keys) : deleted_.undo();
  for (const auto& [key, last] : changes.keys) {
    set_live(key, last);
    if (last)
      keys_[key] = last;
    else
      keys_.erase(key);
  }
}

void ScannedWrites::set_live(const std::string& key, const BufferedOpPtr& last) {
  if (last && !last->deleted)
    live_[mapping_->routing_key(key)] = last.get();
  else
    live_.erase(mapping_->routing_key(key));
}

// The table's key order is known only once a scan has returned.
void ScannedWrites::use_mapping(const model::KeyMapping& mapping) {
  if (std::exchange(mapping_, &mapping) == &mapping) return;
  live_.clear();
  for (const auto& [key, last] : keys_) set_live(key, last);
}

bool ScannedWrites::deletes(std::string_view key) const {
  const auto found = keys_.find(key);
  return found != keys_.end() ? found->second->deleted : deleted_.contains(key);
}

base::Result<Page> ScannedWrites::merge(const model::ScanRequest& request, client::TxnScanResult stored) {
  const auto& map = *stored.map;
  const auto& mapping = model::key_mapping(map);
  TRY_ASSIGN(auto start, model::scan_start(mapping, request));
  TRY_ASSIGN(const auto box, model::enter_box(map, request, start));
  use_mapping(mapping);

  struct Row {
    model::TxnValue state{};
    const BufferedOp* last = nullptr;
  };
  const auto in_order = [&](const std::string& a, const std::string& b) { return request.reverse ? b < a : a < b; };
  std::map<std::string, Row, decltype(in_order)> rows(in_order);  // by routing key
  for (auto& record : stored.page.records)
    rows[mapping.routing_key(record.key)].state = {true, std::move(record.value), record.version, record.expires_ms};
  const model::Interval keys{request.begin, request.end};
  const auto add_own = [&, interval = mapping.scan_interval(keys)](auto at, auto end) {
    // One more than the limit shows whether the page needs a cursor.
    for (size_t left = request.limit == 0 ? SIZE_MAX : size_t{request.limit} + 1; left > 0 && at != end; ++at) {
      if (!interval.contains(at->first)) break;
      if (!keys.contains(at->second->op.key) || (box && !box->contains(at->first))) continue;
      rows[at->first].last = at->second;
      --left;
    }
  };
  const auto bound = request.reverse && start.bound.empty() ? live_.end() : live_.lower_bound(start.bound);
  request.reverse ? add_own(std::reverse_iterator(bound), live_.rend()) : add_own(bound, live_.end());

  const auto default_ttl_ms = model::default_ttl_ms(map);
  Page page;
  for (auto& [at, row] : rows) {
    if (row.last != nullptr && request.keys_only) {
      apply_own_headers(*row.last, default_ttl_ms, row.state);
    } else if (row.last != nullptr) {
      TRY(apply_own_writes(*row.last, default_ttl_ms, row.state));
    }
    const auto key = mapping.user_key(at);
    auto parts = model::split_point_key(stored.dimensions, key);
    page.records.push_back(make_record({std::string(parts.name), std::move(parts.point)}, std::move(row.state.value),
                                       row.state.version, row.state.expires_ms.value_or(0)));
    if (row.last != nullptr) page.records.back().version.clear();
    if (page.records.size() != request.limit) continue;
    if (rows.size() > request.limit || !stored.page.cursor.empty())
      page.cursor = client::export_cursor(map, request, model::cursor_after(mapping, request, key));
    break;
  }
  return page;
}

}  // namespace cantle::api
