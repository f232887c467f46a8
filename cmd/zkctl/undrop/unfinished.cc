#include "cmd/zkctl/undrop/unfinished.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

namespace cantle::zkctl::undrop {

Unfinished resolve_entries(const model::TableUuid& table, const std::vector<TrashedEntry>& entries) {
  Unfinished result;
  std::set<std::tuple<model::AttemptId, std::string, model::Version>> decided;
  std::map<model::AttemptId, std::vector<model::TxnKey>> spans;
  for (const auto& each : entries) {
    if (each.entry.kind != model::TxnEntryKind::decision) continue;
    for (const auto& lock : each.entry.locks) {
      if (lock.table_uuid != table) continue;
      decided.emplace(each.entry.attempt, lock.key, lock.version);
      if (model::is_span(lock)) spans[each.entry.attempt].push_back(lock);
    }
    auto rest = each;
    std::erase_if(rest.entry.locks, [&](const model::TxnKey& lock) { return lock.table_uuid == table; });
    if (!rest.entry.locks.empty()) result.partial.push_back(std::move(rest));
  }
  for (const auto& each : entries) {
    if (each.entry.kind != model::TxnEntryKind::write_lock) continue;
    const auto covers = [&](const model::TxnKey& span) {
      return model::span_covers(span, each.key, each.entry.version);
    };
    if (decided.contains({each.entry.attempt, each.key, each.entry.version}) ||
        std::ranges::any_of(spans[each.entry.attempt], covers))
      result.committed.emplace(each.key, each.entry);
    else
      result.unresolved.push_back(each);
  }
  return result;
}

}  // namespace cantle::zkctl::undrop
