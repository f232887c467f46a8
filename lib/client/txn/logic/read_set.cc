#include "lib/client/txn/logic/read_set.h"

#include <algorithm>
#include <iterator>

#include "lib/client/txn/logic/read_stamp.h"

namespace cantle::client {

void Reservations::conflict(base::WallMs now, base::Random& random) {
  ++conflicts_;
  contention_.conflict(now, random);
  if (long_run_) activate(now, random);
}

void Reservations::activate(base::WallMs now, base::Random& random) {
  while (!contention_.reserves()) contention_.conflict(now, random);
}

Contention Reservations::contention() const {
  auto contention = contention_;
  if (long_run_) contention.last_run_ms = model::kReservationMaxMs;
  return contention;
}

// A key replaces a range, because it costs less to read.
void Reservations::hold_key(const model::PartitionId& partition, const std::string& table, const std::string& key) {
  if (auto& read = run_.held[partition]; read.key.empty()) read = {.table = table, .key = key, .head = 0};
}

void Reservations::hold_range(const std::optional<model::PartitionId>& partition, const model::TxnOp& check) {
  if (!partition) return run_.ranges.push_back(check);
  if (auto& read = run_.held[*partition]; read.key.empty()) read = check;
}

std::set<model::PartitionId> Reservations::held_partitions() const {
  std::set<model::PartitionId> partitions;
  for (const auto& [partition, read] : run_.held) partitions.insert(partition);
  return partitions;
}

std::vector<model::TxnOp> Reservations::held_reads() const {
  std::vector<model::TxnOp> reads;
  reads.reserve(run_.held.size());
  for (const auto& [partition, read] : run_.held) reads.push_back(read);
  return reads;
}

void Reservations::committed(const std::set<model::PartitionId>& unnamed) {
  std::erase_if(run_.held, [&](const auto& entry) { return !unnamed.contains(entry.first); });
  run_.ranges.clear();
}

Reservations::Release Reservations::end_run(base::WallMs now, base::Random& random) {
  Release release{std::move(run_.ranges), for_commit(now)};
  std::ranges::move(held_reads(), std::back_inserter(release.reads));
  contention_.run_id = random.u64() | 1;
  run_ = {};
  return release;
}

void Reservations::granted(base::Instant now, const model::Reservation& reservation) {
  if (run_.until) return;
  run_.until = now + std::chrono::milliseconds(reservation.hold_ms);
  renewed(now);
}

const model::TxnValue& RecordedRead::state() const {
  static const model::TxnValue absent;
  return value ? *value : absent;
}

std::vector<model::TxnOp> gets_of_absent_keys(std::span<const model::TxnOp> checks) {
  std::vector<model::TxnOp> gets;
  for (const auto& check : checks)
    if (check.expect && check.expect->absent)
      gets.push_back({.table = check.table, .key = check.key, .head = 0, .with_stamp = true});
  return gets;
}

bool stamp_absent_keys(std::span<model::TxnOp> checks, std::span<const model::TxnValue> states) {
  auto state = states.begin();
  for (auto& check : checks) {
    if (!check.expect || !check.expect->absent) continue;
    if (state->found) return false;
    check = check_of_read(check.table, check.key, *state++);
  }
  return true;
}

}  // namespace cantle::client
