#include "cmd/partd/repair/page_checker.h"

#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/replicas.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/log.h"

namespace cantle::partd {

using base::Code;
using model::RepairMode;

namespace {

model::RepairCheckReply reply_covering(const repair::Replica& replica, const repair::Page& page) {
  model::RepairCheckReply reply;
  reply.resume = page.range.end == replica.interval.end ? "" : page.range.end;
  for (const auto& row : page.rows) {
    reply.records += row.deleted ? 0 : 1;
    reply.bytes += row.key.size() + row.value.size();
  }
  return reply;
}

}  // namespace

io::Task<model::RepairCheckReply> PageChecker::check_page(model::RepairCheck request, PageSize size,
                                                          base::Duration settle) {
  CO_TRY_ASSIGN(auto replica, access_.find(request.partition));
  const auto range = replica.interval.intersect({request.from, ""});
  if (range.empty() || request.from.size() > model::kRoutingKeyMax + 1)
    co_return base::fail(Code::invalid, "the start key is outside the partition");
  const auto deadline = loop_.now() + settle;
  const auto read = [&](auto done) { access_.read(replica.partition, range, size, done); };
  CO_TRY_ASSIGN(auto page, co_await io::await_result<repair::Page>(read));
  if (page.gap || !replica.complete) {
    auto reply = reply_covering(replica, page);
    if (page.gap) co_return co_await check_gap(replica.partition, *page.gap, request.mode, std::move(reply));
    reply.skipped = "the replica is being rebuilt";
    co_return reply;
  }

  // Tombstones may have been collected while the page was read.
  if (const auto tenure = engine_.replicas().find(replica.partition)) replica.horizon = tenure->horizon;
  const auto machine = std::make_shared<repair::Comparison>(replica, std::move(page), loop_.now());
  const auto sent = co_await io::await_value<uint64_t>([&](auto done) { access_.run(machine, done); });
  auto reply = reply_covering(replica, machine->page());
  reply.sent = sent;
  reply.skipped = machine->failures();
  auto found = machine->differences();
  if (!replica.quorum) {
    CO_TRY_ASSIGN(found.newer, co_await still_missing(replica.partition, std::move(found.newer), settle, deadline));
  }
  for (auto& row : found.outvoted) found.newer.push_back(std::move(row));

  base::Status stored = base::ok();
  if (!found.newer.empty() && request.mode != RepairMode::verify) {
    stored =
        co_await io::await_result([&](auto done) { access_.write_change(replica, std::nullopt, found.newer, done); });
    if (stored) {
      repaired_ += reply.repaired = std::exchange(found.newer, {}).size();
      base::log(base::Level::warn, "divergence-repaired",
                {{"partition", to_string(replica.partition)}, {"records", reply.repaired}});
    } else {
      reply.skipped = "cannot store the repaired records: " + stored.error().text;
    }
  }
  note_divergence(replica, machine->page().range, found, !stored, reply);
  co_return reply;
}

io::Task<model::RepairCheckReply> PageChecker::check_gap(model::PartitionId partition, model::Interval gap,
                                                         RepairMode mode, model::RepairCheckReply reply) {
  if (mode == RepairMode::verify) {
    reply.damaged = 1;
    reply.problem = "checksum mismatch in key range " + to_string(gap);
    co_return reply;
  }
  const auto outcome = co_await io::await_value<DamageRepairer::Outcome>(
      [&](auto done) { damage_.repair_gap(partition, gap, mode == RepairMode::accept_loss, done); });
  reply.sent = outcome.sent;
  (!outcome.status ? reply.damaged : outcome.lost ? reply.lost : reply.repaired) = 1;
  if (!outcome.status) reply.problem = outcome.status.error().text;
  if (outcome.lost) reply.problem = "discarded the damaged records in key range " + to_string(gap);
  co_return reply;
}

// Waits while replication may still deliver the rows, and returns those that it has not.
io::Task<repair::Rows> PageChecker::still_missing(model::PartitionId partition, repair::Rows rows,
                                                  base::Duration settle, base::Instant deadline) {
  while (!rows.empty()) {
    std::vector<store::Offer> offers;
    for (const auto& row : rows) offers.push_back({row.key, row.version});
    const auto lacking = engine_.readers().lacking(partition, offers);
    if (!lacking) co_return base::fail(Code::unavailable, lacking.error().text);
    repair::Rows rest;
    for (const auto i : *lacking) rest.push_back(std::move(rows[i]));
    rows = std::move(rest);
    if (loop_.now() >= deadline || !repair::in_flight(rows, loop_.wall_ms(), settle)) break;
    co_await io::wait([&](const auto& wake) { access_.after_tick(wake); });
  }
  co_return rows;
}

void PageChecker::note_divergence(const repair::Replica& replica, const model::Interval& range,
                                  const repair::Comparison::Differences& found, bool refused,
                                  model::RepairCheckReply& reply) {
  reply.diverged = found.newer.size() + found.conflicts.size();
  if (reply.diverged > 0) {
    const auto& key = found.conflicts.empty() ? found.newer.front().key : found.conflicts.front();
    reply.problem = "key " + base::escape(key) +
                    (found.conflicts.empty() ? " is missing or out of date"
                                             : " differs between replicas; put or delete it to choose its value");
    // A push replica that refuses writes is only lagging: replpush sends it the records once it has room.
    const bool lagging = refused && !replica.quorum && found.conflicts.empty();
    std::erase_if(diverged_, [this](const auto& entry) { return !access_.find(entry.first); });
    if (!lagging) diverged_[replica.partition] = {key, reply.problem};
  } else if (const auto known = diverged_.find(replica.partition);
             known != diverged_.end() && reply.skipped.empty() && range.contains(known->second.key)) {
    diverged_.erase(known);
  }
}

void PageChecker::report(model::StatusReply& status) const {
  status.counts.push_back({"divergence_repaired", repaired_});
  for (const auto& [partition, divergence] : diverged_)
    if (const auto replica = access_.find(partition))
      status.problems.push_back(
          {"diverged", replica->table, partition, divergence.text, "partc repair " + replica->table});
}

}  // namespace cantle::partd
