#include "cmd/respgate/txn/reserver.h"

#include <algorithm>
#include <utility>

#include "cmd/respgate/txn/read_set.h"

namespace cantle::respgate {

namespace {

constexpr std::chrono::milliseconds kReservationRenewal{model::kReservationDefaultMs / 2};

}  // namespace

void Reserver::expect_writes(bool contended) {
  writes_ = true;
  if (contended) activate();
}

bool Reserver::expect_long_run() {
  long_run_ = true;
  if (!writes_ || !permitted_ || active()) return false;
  activate();
  return true;
}

void Reserver::activate() {
  while (!contention_.reserves()) contention_.conflict(store_.wall_ms(), store_.random());
}

void Reserver::conflict() {
  ++conflicts_;
  contention_.conflict(store_.wall_ms(), store_.random());
  if (long_run_) activate();
}

Store::Reserve Reserver::for_read() const {
  auto reservation = active() ? contention_.for_read(store_.wall_ms()) : std::nullopt;
  if (reservation && long_run_) reservation->hold_ms = model::kReservationMaxMs;
  return reservation;
}

// A reader continues without reservations.
bool Reserver::lacks_writer_role(const base::Error& error) {
  return error.code == base::Code::denied && active() && std::exchange(permitted_, false);
}

base::Result<model::TxnReply> Reserver::read(std::span<const KeyRead> keys) {
  // Contended keys, such as those of a queue, are read before the keys that they lead to.
  const bool reserves = conflicts_ > 0 || long_run_ || !run_.until;
  const auto reservation = reserves ? for_read() : std::nullopt;
  std::vector<model::TxnOp> gets;
  gets.reserve(keys.size());
  for (const auto& wanted : keys) gets.push_back(get_op(store_.table(), wanted));
  auto reply = store_.transact(std::move(gets), reservation);
  if (!reservation) return reply;
  if (!reply && lacks_writer_role(reply.error())) return read(keys);
  for (const auto& wanted : keys) run_.held.try_emplace(store_.partition_of(wanted.key), wanted.key);
  if (!reply) return reply;
  if (!run_.until) {
    run_.until = store_.now() + std::chrono::milliseconds(reservation->hold_ms);
    run_.renew_at = store_.now() + kReservationRenewal;
  }
  return reply;
}

base::Result<model::ScanReply> Reserver::scan(model::ScanRequest request) {
  // A reserved range stops the writers of unrelated keys, so it is a last resort.
  request.reservation = conflicts_ >= (long_run_ ? 1 : client::kConflictsBeforeReserving) ? for_read() : std::nullopt;
  auto page = store_.scan(request);
  if (!page) return lacks_writer_role(page.error()) ? scan(std::move(request)) : page;
  if (request.reservation && page->stamp)
    run_.ranges.push_back({.op = model::TxnOpKind::unchanged, .table = store_.table(), .stamp = page->stamp});
  return page;
}

base::Result<model::TxnReply> Reserver::commit(std::vector<model::TxnOp> ops, bool drain) {
  if (!active()) return store_.commit(std::move(ops), {}, drain);
  auto unnamed = run_.held;
  for (auto op = ops.begin(); op != ops.end() && !unnamed.empty(); ++op)
    if (!op->key.empty()) unnamed.erase(store_.partition_of(op->key));
  auto reply = store_.commit(std::move(ops), contention_.for_commit(store_.wall_ms()), drain);
  if (reply) {
    run_.held = std::move(unnamed);
    run_.ranges.clear();
  }
  return reply;
}

std::vector<model::TxnOp> Reserver::held_keys() const {
  std::vector<model::TxnOp> gets;
  gets.reserve(run_.held.size());
  for (const auto& [partition, key] : run_.held) gets.push_back({.table = store_.table(), .key = key, .head = 0});
  return gets;
}

void Reserver::renew_if_due() {
  if (!run_.until || run_.held.empty() || store_.now() < run_.renew_at) return;
  if (const auto reservation = for_read()) store_.renew(held_keys(), *reservation);
  run_.renew_at = store_.now() + kReservationRenewal;
}

void Reserver::end_run() {
  if (!contention_.reserves()) return;
  auto held = std::move(run_.ranges);
  std::ranges::move(held_keys(), std::back_inserter(held));
  if (const auto ending = contention_.for_commit(store_.wall_ms()); ending && !held.empty())
    store_.release(std::move(held), *ending);
  contention_.run_id = store_.random().u64() | 1;
  run_ = {};
}

}  // namespace cantle::respgate
