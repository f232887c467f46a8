#include "cmd/partd/engine/replicas.h"

#include "cmd/partd/engine/catalog.h"

namespace cantle::store {

std::vector<Tenure> Replicas::all() const {
  std::vector<Tenure> out;
  for (const auto& [partition, log] : catalog_.live()) out.push_back(tenure_of(log->row()));
  for (const auto& id : catalog_.aside()) out.push_back(tenure_of(catalog_.others().at(id)));
  return out;
}

std::optional<Tenure> Replicas::find(const model::PartitionId& partition) const {
  const Log* log = catalog_.find_log(partition);
  if (log == nullptr) return std::nullopt;
  return tenure_of(log->row());
}

std::optional<Tenure> Replicas::find(const TenureId& id) const {
  const TenureRow* row = catalog_.find_row(id);
  if (row == nullptr || (row->state != RowState::live && row->state != RowState::aside)) return std::nullopt;
  return tenure_of(*row);
}

const model::TombstoneState& Replicas::tombstone_state(const model::PartitionId& partition) const {
  static const model::TombstoneState kNone;
  const Log* log = catalog_.find_log(partition);
  return log != nullptr && log->row().tombstones ? *log->row().tombstones : kNone;
}

model::Version Replicas::highest_version() const { return catalog_.highest(); }

std::optional<model::LogPoint> Replicas::log_end(const model::PartitionId& partition) const {
  const Log* log = catalog_.find_log(partition);
  return log == nullptr ? std::nullopt : std::optional(log->end());
}

std::optional<model::LogPoint> Replicas::durable(const model::PartitionId& partition) const {
  const Log* log = catalog_.find_log(partition);
  return log == nullptr ? std::nullopt : std::optional(log->durable());
}

model::Lsn Replicas::visible(const model::PartitionId& partition) const {
  const Log* log = catalog_.find_log(partition);
  return log == nullptr ? model::Lsn{} : log->seen();
}

std::optional<model::LogPoint> Replicas::applied(const model::PartitionId& partition) const {
  const Log* log = catalog_.find_log(partition);
  return log == nullptr ? std::nullopt : std::optional(log->row().applied);
}

uint64_t Replicas::log_time_ms(const model::PartitionId& partition) const {
  const Log* log = catalog_.find_log(partition);
  return log != nullptr && log->quorum() ? log->quorum()->tail().log_time_ms() : 0;
}

uint64_t Replicas::fence(const model::PartitionId& partition) const {
  const Log* log = catalog_.find_log(partition);
  return log != nullptr && log->quorum() ? log->quorum()->fence().value_or(0) : 0;
}

model::Lsn Replicas::oldest_epoch_start(const model::PartitionId& partition) const {
  const auto log = catalog_.quorum_log_of(partition);
  return log ? (*log)->quorum()->history().epochs().oldest() : model::Lsn{};
}

model::SnapshotPlace Replicas::refilled(const model::PartitionId& partition) const {
  const Log* log = catalog_.find_log(partition);
  return log == nullptr || !log->row().refill ? model::SnapshotPlace{} : log->row().refill->place;
}

}  // namespace cantle::store
