#include "cmd/partd/repair/page_checker.h"

#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/replicas.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/log.h"

namespace cantle::partd {

using base::Code;
using model::RepairMode;

struct PageChecker::Job {
  repair::Replica replica;
  RepairMode mode = RepairMode::verify;
  base::Duration settle{};
  base::Instant deadline;  // of waiting for replication
  Done done;
  model::Interval range;
  repair::Comparison::Differences differences;
  model::RepairCheckReply reply;
  bool refused = false;  // the store did not take the missing records

  void cover(const repair::Page& page) {
    range = page.range;
    reply.resume = range.end == replica.interval.end ? "" : range.end;
    for (const auto& row : page.rows) {
      reply.records += row.deleted ? 0 : 1;
      reply.bytes += row.key.size() + row.value.size();
    }
  }
};

void PageChecker::check(const model::RepairCheck& request, PageSize size, base::Duration settle, Done done) {
  auto replica = access_.find(request.partition);
  if (!replica) return done(base::fail(replica.error()));
  const auto range = replica->interval.intersect({request.from, ""});
  if (range.empty() || request.from.size() > model::kRoutingKeyMax + 1)
    return done(base::fail(Code::invalid, "the start key is outside the partition"));
  const auto job = std::make_shared<Job>();
  job->replica = std::move(*replica);
  job->mode = request.mode;
  job->settle = settle;
  job->deadline = loop_.now() + settle;
  job->done = std::move(done);
  access_.read(request.partition, range, size, [this, job](base::Result<repair::Page> page) {
    if (!page) return job->done(base::fail(page.error()));
    const auto gap = page->gap;
    if (!gap && job->replica.complete) return compare(job, std::move(*page));
    job->cover(*page);
    if (gap) return check_gap(job, *gap);
    job->reply.skipped = "the replica is being rebuilt";
    job->done(job->reply);
  });
}

void PageChecker::check_gap(const JobPtr& job, const model::Interval& gap) {
  if (job->mode == RepairMode::verify) {
    job->reply.damaged = 1;
    job->reply.problem = "checksum mismatch in key range " + to_string(gap);
    return job->done(job->reply);
  }
  damage_.repair_gap(job->replica.partition, gap, job->mode == RepairMode::accept_loss,
                     [job, gap](const DamageRepairer::Outcome& outcome) {
                       auto& reply = job->reply;
                       reply.sent = outcome.sent;
                       (!outcome.status ? reply.damaged : outcome.lost ? reply.lost : reply.repaired) = 1;
                       if (!outcome.status) reply.problem = outcome.status.error().text;
                       if (outcome.lost) reply.problem = "discarded the damaged records in key range " + to_string(gap);
                       job->done(reply);
                     });
}

void PageChecker::compare(const JobPtr& job, repair::Page page) {
  // Tombstones may have been collected while the page was read.
  if (const auto tenure = engine_.replicas().find(job->replica.partition)) job->replica.horizon = tenure->horizon;
  const auto machine = std::make_shared<repair::Comparison>(job->replica, std::move(page), loop_.now());
  access_.run(machine, [this, job, machine](uint64_t sent) {
    job->cover(machine->page());
    job->reply.sent = sent;
    job->reply.skipped = machine->failures();
    job->differences = machine->differences();
    await_replication(job);
  });
}

void PageChecker::await_replication(const JobPtr& job) {
  auto& rows = job->differences.newer;
  if (job->replica.quorum || rows.empty()) return copy(job);
  std::vector<store::Offer> offers;
  for (const auto& row : rows) offers.push_back({row.key, row.version});
  const auto lacking = engine_.readers().lacking(job->replica.partition, offers);
  if (!lacking) return job->done(base::fail(Code::unavailable, lacking.error().text));
  repair::Rows rest;
  for (const auto i : *lacking) rest.push_back(std::move(rows[i]));
  rows = std::move(rest);
  if (loop_.now() >= job->deadline || !repair::in_flight(rows, loop_.wall_ms(), job->settle)) return copy(job);
  access_.after_tick([this, job] { await_replication(job); });
}

void PageChecker::copy(const JobPtr& job) {
  auto& rows = job->differences.newer;
  for (auto& row : job->differences.outvoted) rows.push_back(std::move(row));
  if (rows.empty() || job->mode == RepairMode::verify) return finish(job);
  access_.write_change(job->replica, std::nullopt, rows, [this, job](const base::Status& stored) {
    if (stored) {
      repaired_ += job->reply.repaired = std::exchange(job->differences.newer, {}).size();
      base::log(base::Level::warn, "divergence-repaired",
                {{"partition", to_string(job->replica.partition)}, {"records", job->reply.repaired}});
    } else {
      job->refused = true;
      job->reply.skipped = "cannot store the repaired records: " + stored.error().text;
    }
    finish(job);
  });
}

void PageChecker::finish(const JobPtr& job) {
  const auto& found = job->differences;
  auto& reply = job->reply;
  reply.diverged = found.newer.size() + found.conflicts.size();
  if (reply.diverged > 0) {
    const auto& key = found.conflicts.empty() ? found.newer.front().key : found.conflicts.front();
    reply.problem = "key " + base::escape(key) +
                    (found.conflicts.empty() ? " is missing or out of date"
                                             : " differs between replicas; put or delete it to choose its value");
    // A push replica that refuses writes is only lagging: replpush sends it the records once it has room.
    const bool lagging = job->refused && !job->replica.quorum && found.conflicts.empty();
    std::erase_if(diverged_, [this](const auto& entry) { return !access_.find(entry.first); });
    if (!lagging) diverged_[job->replica.partition] = {key, reply.problem};
  } else if (const auto known = diverged_.find(job->replica.partition);
             known != diverged_.end() && reply.skipped.empty() && job->range.contains(known->second.key)) {
    diverged_.erase(known);
  }
  job->done(reply);
}

void PageChecker::report(model::StatusReply& status) const {
  status.counts.push_back({"divergence_repaired", repaired_});
  for (const auto& [partition, divergence] : diverged_)
    if (const auto replica = access_.find(partition))
      status.problems.push_back(
          {"diverged", replica->table, partition, divergence.text, "partc repair " + replica->table});
}

}  // namespace cantle::partd
