#include "cmd/partd/txn/range_checks.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/index/recent_deletes.h"
#include "cmd/partd/engine/index/sweeper.h"
#include "cmd/partd/engine/log/txn_entries.h"
#include "cmd/partd/quorum/write_locks.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/read_stamp.h"

namespace cantle::partd::txn {

using base::Code;

struct RangeChecks::Work {
  struct Check {
    uint32_t op = 0;
    model::ReadStamp stamp;
    proto::quorum::KeyRange rest;  // not read yet
    quorum::WriteLocks found{.complete = false};
    bool reads_tombstones = false;  // because the engine has forgotten deletes since the stamp
  };

  base::Status parse(const model::Metadata& map) {
    for (uint32_t op = 0; op < job.request.ops.size(); op++) {
      TRY_ASSIGN(auto stamp, model::decode_stamp(job.request.ops[op].stamp.value_or("")));
      if (!stamp.range) return base::fail(Code::malformed, "a range check has a stamp without a range");
      proto::quorum::KeyRange keys{stamp.range->routing_keys, stamp.range->user_keys, &model::key_mapping(map)};
      if (!stamp.range->box.empty()) {
        TRY_ASSIGN(auto box, model::Box::parse(model::dimensions(map.keyspace), stamp.range->box));
        keys.box = std::make_shared<const model::Box>(std::move(box));
      }
      if (!keys.routing_keys.empty() && !keys.user_keys.empty())
        checks.push_back({op, std::move(stamp), std::move(keys)});
    }
    return base::ok();
  }
  // Answers unless the current check still holds.
  bool ends(const base::Result<bool>& holds) const {
    if (!holds)
      job.done(base::fail(holds.error()));
    else if (!*holds)
      job.done(model::TxnPartReply{{false, checks[next].op}});
    return !holds || !*holds;
  }

  Job job;
  std::vector<Check> checks{};
  size_t next = 0;
  std::optional<base::WallMs> checked_until{};
};

void RangeChecks::run(const model::Metadata& map, Job job) {
  job.deadline = job.deadline - ((job.deadline - loop_.now()) / 10);  // so that the coordinator learns why it timed out
  const auto work = std::make_shared<Work>(Work{std::move(job)});
  const auto parsed = work->parse(map);
  parsed ? step(work) : work->job.done(base::fail(parsed.error()));
}

// False if the rows cannot show whether the current range has changed.
base::Result<bool> RangeChecks::is_verifiable(const Work& work) const {
  const auto* r = quorum_.replicas.find(work.job.replica);
  if (r == nullptr) return false;
  TRY(quorum_.reads.may_read(*r, loop_.refresh_now()));
  const auto& stamp = work.checks[work.next].stamp;
  if (!stamp.issued_by(r->partition, r->machine->election().leads().value_or(model::Epoch{}))) return false;
  return engine_.sweeper().erased_through(r->partition) <= stamp.lsn;
}

void RangeChecks::step(const WorkPtr& work) {
  const auto& job = work->job;
  if (work->next == work->checks.size())
    return job.done(model::TxnPartReply{
        .result = {true}, .expired_by = quorum_.hooks.expiry_time(), .checked_until = work->checked_until});
  if (loop_.now() >= job.deadline)
    return job.done(base::fail(Code::unavailable,
                               "timed out checking the scanned ranges; scan fewer keys or, if many were deleted, lower "
                               "the table's tombstone_grace"));
  if (work->ends(is_verifiable(*work)) || waits_for_lock(work)) return;
  const auto& check = work->checks[work->next];
  const store::ScanRange range{.from = check.rest.routing_keys.begin,
                               .to = check.rest.routing_keys.end,
                               .tombstones = check.reads_tombstones,
                               .records_max = model::kScanRecordsMax,
                               .box = check.rest.box};
  engine_.readers().scan_async(
      check.stamp.partition, range,
      lifetime_.guard([this, work](const base::Result<store::ScanRows>& page) { scanned(work, page); }));
}

bool RangeChecks::waits_for_lock(const WorkPtr& work) {
  const auto& request = work->job.request;
  auto& check = work->checks[work->next];
  const auto& partition = check.stamp.partition;
  if (!check.found.complete)
    check.found = quorum::find_write_locks(engine_.txn_entries(), partition, check.rest, false, request.attempt);
  const proto::quorum::Blocker* blocker = nullptr;
  bool gives_way = false;
  for (const auto& found : check.found.locks)
    for (const auto& lock : engine_.txn_entries().locks(partition, found.key)) {
      if (gives_way || lock.attempt != found.attempt) continue;
      blocker = &found;
      gives_way = proto::txn::must_give_way(request, lock);
    }
  if (blocker == nullptr) return false;
  const auto again = [this, work](const base::Status& status) {
    status ? step(work) : work->job.done(base::fail(status.error()));
  };
  const auto until = lock_wait_deadline(work->job, quorum_.replicas.find(work->job.replica), loop_.now());
  participant_.wait_or_fail(request, partition, {*blocker, false, 0, work->checks.size() * sizeof check, until, again},
                            gives_way);
  return true;
}

void RangeChecks::scanned(const WorkPtr& work, const base::Result<store::ScanRows>& page) {
  // A tombstone may have been collected while the read was queued.
  if (work->ends(is_verifiable(*work))) return;
  // The caller's next scan repairs a damaged record.
  if (!page && !store::is_record_damage(page.error()))
    return work->job.done(base::fail(Code::unavailable, "cannot check a scanned range: " + page.error().text));
  auto& check = work->checks[work->next];
  const auto has_changed = [&](const store::ScanRow& row) {
    return model::quorum_lsn(row.record.version) > check.stamp.lsn && check.rest.contains(row.key);
  };
  if (work->ends(page && std::ranges::none_of(page->rows, has_changed))) return;
  auto& until = work->checked_until;
  for (const auto& [key, record] : page->rows)
    if (!record.deleted && record.expires_ms > check.stamp.expired_by && check.rest.contains(key))
      until = std::min(until.value_or(UINT64_MAX), record.expires_ms);
  if (work->ends(!model::has_expired(until.value_or(0), quorum_.hooks.expiry_time()))) return;
  if (!check.reads_tombstones) {
    // Asked after the page, so that no record can be deleted between the two.
    const auto deleted = engine_.recent_deletes().any_after(
        check.stamp.partition, check.stamp.lsn, [&](std::string_view key) { return check.rest.contains(key); });
    check.reads_tombstones = !deleted;
    if (!deleted) return step(work);
    if (work->ends(!*deleted)) return;
  }
  check.rest.routing_keys.begin = page->end.resume;
  if (!page->end.more) work->next++;
  step(work);
}

}  // namespace cantle::partd::txn
