#include "cmd/partd/engine/catalog.h"

#include <algorithm>

#include "lib/store/index/checked_index.h"

namespace cantle::store {

using base::Code;
using base::ok;

base::Status Catalog::open_index(RecoveryReport& report) {
  const auto attempt = [this]() -> base::Status {
    TRY_ASSIGN(auto opened, env_.indexes.open());
    index_ = std::move(opened);
    return load_rows();
  };
  auto first = attempt();
  if (!first && first.error().code != Code::corrupt) return first;
  if (!first) {
    index_.reset();
    live_.clear();
    lookup_.clear();
    while (!others_.empty()) erase_other(others_.begin()->first);
    extents_.clear();
    expiries_ = {};
    quorum_logs_ = 0;
    index_applied_ = {};
    report.index_rebuilt = true;
    TRY(env_.indexes.set_aside(first.error().text));
    TRY(attempt());
  }
  return ok();
}

// Opens it and judges it: damaged, foreign, or fine. A reason: it is to be set aside.
base::Status Catalog::load_rows() {
  auto reader = index_->reader();
  TRY(reader->renew());
  TRY_ASSIGN(const auto meta, read_meta(*reader));
  TRY(txn_entries_.load(*reader));
  if (!meta) return ok();
  if (meta->server != env_.identity.server.name || meta->cluster != env_.identity.cluster)
    return base::fail(Code::corrupt, "the index belongs to server '" + meta->server + "' of another data directory");
  if (meta->rebuilding) return base::fail(Code::corrupt, "the index was being rebuilt when the server stopped");
  TRY_ASSIGN(const auto rows, read_tenures(*reader));
  TRY_ASSIGN(const auto pieces, read_extents(*reader));
  {
    TRY_ASSIGN(const auto cursor, reader->cursor(Db::series));
    TRY_ASSIGN(const auto first, cursor->seek(""));
    had_series_ = first.has_value();
  }
  index_applied_ = meta->applied;
  highest_ = std::max(highest_, meta->highest);
  for (const auto& [extent, row] : pieces) extents_[extent] = row;
  for (const auto& [extent, row] : pieces) expiries_.apply({extent, row});
  for (const auto& row : rows) {
    if (row.tombstones) raise_highest(row.tombstones->floor);
    if (row.state != RowState::live) {
      put_other(row);
      continue;
    }
    add_log(std::make_shared<Log>(row));
  }
  count_quorum_logs();
  return ok();
}

base::Status Catalog::create_meta(bool rebuilding) {
  MetaRow meta;
  meta.server = env_.identity.server.name;
  meta.cluster = env_.identity.cluster;
  meta.incarnation = env_.identity.incarnation;
  meta.applied = index_applied_ = kBeginning;
  meta.rebuilding = rebuilding;
  TRY_ASSIGN(auto txn, index_->begin());
  TRY(write_meta(*txn, meta));
  TRY(txn->add_checksums(UINT32_MAX));
  return txn->commit();
}

void Catalog::add_log(const std::shared_ptr<Log>& log) {
  lookup_[log->row().partition] = log.get();
  live_[log->row().partition] = log;
}

Log* Catalog::find_log(const model::PartitionId& partition) const {
  const auto it = lookup_.find(partition);
  return it == lookup_.end() ? nullptr : it->second;
}

Log* Catalog::find_log(const TenureId& id) const {
  Log* log = find_log(id.partition);
  return log != nullptr && log->id() == id ? log : nullptr;
}

const Log* Catalog::footprint(const model::PartitionId& partition, base::Footprint& f) const {
  const auto it = lookup_.find(partition);
  if (it == lookup_.end()) return nullptr;
  f.add(&*it);
  it->second->footprint(f);
  return it->second;
}

void Catalog::update_metadata(const TenureId& id, const std::function<void(TenureRow&)>& change) {
  if (Log* log = find_log(id)) return log->update_metadata(change);
  if (const auto it = others_.find(id); it != others_.end()) change(it->second);
}

const TenureRow* Catalog::find_row(const TenureId& id) const {
  if (Log* log = find_log(id)) return &log->row();
  const auto it = others_.find(id);
  return it == others_.end() ? nullptr : &it->second;
}

base::Result<const Log*> Catalog::readable(const model::PartitionId& partition) const {
  const Log* log = find_log(partition);
  if (log == nullptr) return base::fail(Code::not_found, "no such partition on this server");
  return log;
}

base::Result<Log*> Catalog::quorum_log_of(const model::PartitionId& partition) const {
  Log* log = find_log(partition);
  if (log == nullptr) return base::fail(Code::not_found, "no such partition on this server");
  if (!log->quorum()) return base::fail(Code::invalid, "the partition does not belong to a quorum table");
  return log;
}

Done Catalog::unbusy(const model::PartitionId& partition, Done done) {
  return [this, partition, done = std::move(done)](const base::Status& s) {
    busy_.erase(partition);
    if (done) done(s);
  };
}

// Stores a row that is not live, and removes its log if it had one.
void Catalog::put_other(TenureRow row) {
  const TenureId id{row.partition, row.assignment};
  if (const Log* log = find_log(id)) {
    if (log->quorum() && quorum_logs_ > 0) quorum_logs_--;
    // The row lags behind the log, and ChangeLog reads the log of a partition that has ended.
    if (log->quorum() && row.quorum && !row.children.empty())
      row.quorum->epochs = log->quorum()->history().epochs().starts();
    lookup_.erase(id.partition);
    live_.erase(id.partition);
  }
  erase_other(id);
  if (row.state == RowState::aside) aside_.insert(id);
  if (row.state == RowState::trash) trash_.emplace(row.trash_until_ms, id);
  for (const auto& child : row.children) parents_.emplace(child, id);
  others_[id] = std::move(row);
}

void Catalog::erase_other(const TenureId& id) {
  const auto it = others_.find(id);
  if (it == others_.end()) return;
  aside_.erase(id);
  trash_.erase({it->second.trash_until_ms, id});
  for (const auto& child : it->second.children) parents_.erase({child, id});
  others_.erase(it);
}

std::vector<const TenureRow*> Catalog::others_of(const model::PartitionId& partition) const {
  std::vector<const TenureRow*> rows;
  for (auto it = others_.lower_bound({partition, {}}); it != others_.end() && it->first.partition == partition; ++it)
    rows.push_back(&it->second);
  return rows;
}

std::vector<const TenureRow*> Catalog::parents_of(const model::PartitionId& partition) const {
  std::vector<const TenureRow*> rows;
  for (auto it = parents_.lower_bound({partition, {}}); it != parents_.end() && it->first == partition; ++it)
    rows.push_back(&others_.at(it->second));
  return rows;
}

void Catalog::update_extent(model::ExtentId extent, ExtentRow row) {
  expiries_.apply({extent, row});
  store_extent(extent, std::move(row));
}

void Catalog::store_extent(model::ExtentId extent, ExtentRow row) {
  extent_updates_++;
  if (row.pieces.empty())
    extents_.erase(extent);
  else
    extents_[extent] = std::move(row);
}

void Catalog::update_extents(const std::map<model::ExtentId, ExtentRow>& changed) {
  for (const auto& [extent, row] : changed) update_extent(extent, row);
}

void Catalog::reassign_pieces(const TenureId& from, const TenureRow& to) {
  for (const auto& part : to.parts)
    for (auto& piece : extents_[part.extent].pieces)
      if (piece.partition == from.partition && piece.assignment == from.assignment) piece.assignment = to.assignment;
}

void Catalog::count_quorum_logs() {
  quorum_logs_ = static_cast<size_t>(
      std::count_if(live_.begin(), live_.end(), [](const auto& l) { return l.second->quorum() != nullptr; }));
}

void Catalog::job_applied(const ApplyJob& done) {
  index_applied_ = std::max(index_applied_, done.pending().upto);
  for (const auto& [partition, point] : done.pending().points)
    if (Log* log = find_log(partition)) log->point_applied(point.at, point.begins);
  // A later transaction may have reported by now, so `expiries_` takes the job's changes after each step instead.
  for (const auto& [extent, row] : done.changed()) store_extent(extent, row);
  for (const auto& reshape : done.pending().reshapes)
    for (const auto& made : made_by(reshape))
      if (Log* log = find_log(made)) log->reshape_applied();
  for (const auto& [partition, row] : done.pending().rows)
    if (Log* log = find_log(partition)) log->row_applied(row);
}

}  // namespace cantle::store
