#include "cmd/partc-backup/archive/audit.h"

#include <algorithm>
#include <utility>

#include "cmd/partc-backup/backup/ranges/range_reader.h"

namespace cantle::backup {

namespace {

// Adds up the listed sizes of consecutive segments.
class SegmentSizes {
 public:
  SegmentSizes(const storage::Sizes& sizes, const std::set<uint64_t>& numbers) {
    uint64_t total = 0;
    for (const auto number : numbers)
      before_[number] = std::exchange(total, total + sizes.at(numbered_name(number, kSegmentSuffix)));
    before_[UINT64_MAX] = total;
  }
  // Without `end`.
  uint64_t sum(uint64_t first, uint64_t end) const {
    return before_.lower_bound(end)->second - before_.lower_bound(first)->second;
  }

 private:
  std::map<uint64_t, uint64_t> before_;
};

}  // namespace

Audit::Audit(const Archive& archive, Progress earlier) : archive_(archive), tables_(std::move(earlier)) {
  // What looked like damage may have been the outage, and the numbers of lost segments are used again.
  std::erase_if(tables_,
                [&](const auto& table) { return !table.second.status || table.second.through > archive.newest(); });
}

base::Status Audit::run() {
  TRY_ASSIGN(const auto last, archive_.last());
  std::erase_if(tables_, [&](const auto& known) { return last.find(known.first) == nullptr; });
  for (const auto& table : last.tables) {
    auto& known = tables_[table.name];
    if (known.base_id != table.base_id)
      known = {.base_id = table.base_id, .intact_id = known.status && !known.chain.empty() ? known.base_id : ""};
  }

  // The newest segment may be replaced during the listing. It is read below.
  TRY_ASSIGN(const auto listing, archive_.folder()->list_sizes());
  const auto present = numbers_in(storage::names_in(listing), kSegmentSuffix);
  const SegmentSizes sizes(listing, present);
  auto missing = last.number - 1;
  while (present.contains(missing)) missing--;

  std::vector<SegmentTable> unread;
  for (const auto& table : last.tables) {
    auto& checked = tables_.at(table.name);
    if (table.since <= missing)
      checked.status = base::fail(base::Code::not_found, archive_.segment_path(missing) + " is missing");
    if (!checked.status) continue;
    auto status = check_base(table, checked);
    if (!status && !is_damage(status.error())) return status;
    checked.status = status;
    if (sizes.sum(table.since, checked.through) != checked.segment_bytes) checked.through = 0;
    if (status) unread.emplace_back(table).since = std::max(table.since, checked.through);
  }
  auto read = archive_.for_each_change(last, unread, [](size_t, const Record&) { return base::ok(); });
  if (!read && !is_damage(read.error())) return read;
  for (const auto& table : unread) {
    auto& checked = tables_.at(table.name);
    checked.status = read;
    checked.through = last.number;
    checked.segment_bytes = sizes.sum(last.find(table.name)->since, last.number);
  }
  for (const auto& [name, checked] : tables_)
    if (!checked.status)
      return base::fail(base::Code::corrupt,
                        "the newest instant of table " + name + " cannot be restored: " + checked.status.error().text);
  return base::ok();
}

base::Status Audit::check_base(const SegmentTable& table, Checked& checked) const {
  TRY_ASSIGN(const auto found, archive_.base_of(table));
  const auto chain_bytes = [&] {
    uint64_t bytes = 0;
    for (const auto number : checked.chain) bytes += found.directory.data_bytes(number);
    return bytes;
  };
  if (checked.chain.empty() || (checked.chain_bytes && *checked.chain_bytes != chain_bytes())) {
    const auto& backup = found.manifest;
    TRY(backup.has_ranges() && backup.base != 0 && backup.base_id == checked.intact_id
            ? verify_new_ranges(*found.directory.folder(), backup)
            : found.directory.verify(backup, [](const Record&) { return base::ok(); }));
    TRY_ASSIGN(checked.chain, found.directory.open_chain(found.manifest));
  }
  checked.chain_bytes = chain_bytes();
  for (const auto number : checked.chain) TRY(found.directory.require_files(number));
  return archive_.folder()->tick();
}

bool Audit::has_new_base() const {
  return archive_.last() && std::ranges::any_of(archive_.last()->tables, [&](const SegmentTable& table) {
           const auto known = tables_.find(table.name);
           return known == tables_.end() || known->second.base_id != table.base_id;
         });
}

bool Audit::is_damaged(const SegmentTable& table) const {
  const auto known = tables_.find(table.name);
  return known != tables_.end() && known->second.base_id == table.base_id && !known->second.status;
}

}  // namespace cantle::backup
