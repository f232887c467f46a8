#include "cmd/partd/expiry/expiry_sweeper.h"

#include <algorithm>

#include "cmd/partd/engine/index/expiry_finder.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/index/sweeper.h"
#include "cmd/partd/engine/replicas.h"
#include "lib/common/model/expiry.h"

namespace cantle::partd {
namespace {

constexpr base::Duration kExpiryTick = std::chrono::milliseconds(750);
constexpr base::Duration kExpiryTickPerReplica = std::chrono::milliseconds(1);
constexpr size_t kExpiryBatchPages = 32, kSmallPageExpiries = 32;
constexpr uint64_t kDelayPerReplicaMs = 3000;

// Pages come from the index. Leaves out the rows of a push replica that its memtable has already replaced.
Expiry::Rows still_current(store::Engine& engine, const model::PartitionId& partition, Expiry::Rows rows) {
  std::vector<store::Offer> offers;
  offers.reserve(rows.size());
  for (const auto& row : rows) offers.push_back({row.key, model::expiry_version(row.version)});
  const auto lacking = engine.readers().lacking(partition, offers);
  if (!lacking) return rows;
  Expiry::Rows current;
  for (const auto i : *lacking) current.push_back(std::move(rows[i]));
  return current;
}

}  // namespace

void ExpirySweeper::start(std::function<base::Duration()> page_pause) {
  page_pause_ = std::move(page_pause);
  tick();
}

void ExpirySweeper::stop() {
  tick_timer_.stop();
  jobs_.clear();
}

void ExpirySweeper::report(model::StatusReply& reply) const {
  uint64_t with_ttl = 0;
  for (const auto& [partition, expiring] : engine_.sweeper().expiring()) with_ttl += expiring.count;
  reply.counts.push_back({"records_with_ttl", with_ttl});
  reply.counts.push_back({"records_expired", expiry_.removed()});
  reply.counts.push_back({"expiry_unindexed_extents", engine_.status().expiry_unindexed});
}

std::shared_ptr<ExpirySweeper::Job> ExpirySweeper::job_for(const model::PartitionId& partition) const {
  const auto tenure = engine_.replicas().find(partition);
  if (!tenure) return nullptr;
  const auto map = tables_.by_uuid(tenure->table);
  const auto* p = map && !map->dropped ? map->find(partition) : nullptr;
  const auto* own = p != nullptr ? model::find_assignment(*p, tenure->id.assignment) : nullptr;
  if (own == nullptr) return nullptr;
  const bool push = tenure->mode == store::LogMode::push;
  if (push ? !model::answers_reads(own->state) : !quorum_.leads(partition).value_or(false)) return nullptr;
  const auto known = jobs_.find(partition);
  auto job = known != jobs_.end() ? known->second : std::make_shared<Job>(Job{partition, map->name, push});
  job->delay_ms = push ? own->slot * kDelayPerReplicaMs : 0;
  return job;
}

base::WallMs ExpirySweeper::cutoff(const Job& job) {
  const auto now = expiry_.now();
  return now - std::min(now, job.delay_ms);
}

void ExpirySweeper::tick() {
  decltype(jobs_) jobs;
  const auto replicas = engine_.expiry_finder().next_expiries();
  for (const auto& [partition, due_ms] : replicas) {
    const auto job = job_for(partition);
    if (!job) continue;
    jobs.emplace(partition, job);
    if (due_ms > cutoff(*job) || job->running) continue;
    job->running = true;
    job->from.clear();
    enqueue(job);
  }
  jobs_ = std::move(jobs);
  tick_timer_.start(kExpiryTick + kExpiryTickPerReplica * std::ssize(replicas));
}

void ExpirySweeper::enqueue(JobRef job) {
  if (queue_.empty()) read_timer_.start(page_pause_());
  queue_.push_back(std::move(job));
}

void ExpirySweeper::read_next() {
  while (!queue_.empty() && queue_.front().expired()) queue_.pop_front();
  if (queue_.empty()) return remove_batch();
  const auto next = queue_.front().lock();
  engine_.expiry_finder().find(
      next->partition, next->from, cutoff(*next),
      lifetime_.guard([this](base::Result<store::SweepPage> page) { page_read(std::move(page)); }));
}

void ExpirySweeper::page_read(base::Result<store::SweepPage> page) {
  const auto job = queue_.front().lock();
  queue_.pop_front();
  const bool small = page && page->next.empty() && page->rows.size() <= kSmallPageExpiries;
  if (!page) {
    page_done(job, base::fail(page.error()));
  } else if (job) {
    job->from = std::move(page->next);
    batch_.emplace_back(job, std::move(page->rows));
  }
  if (small && batch_.size() < kExpiryBatchPages) return read_next();
  if (!queue_.empty()) read_timer_.start(page_pause_());
  remove_batch();
}

void ExpirySweeper::remove_batch() {
  for (auto& [ref, rows] : std::exchange(batch_, {})) {
    const auto job = ref.lock();
    if (!job) continue;
    if (job->push) rows = still_current(engine_, job->partition, std::move(rows));
    if (rows.empty())
      page_done(ref, base::ok());
    else
      expiry_.remove(job->table, model::Level::majority, rows, std::bind_front(&ExpirySweeper::page_done, this, ref));
  }
}

void ExpirySweeper::page_done(const JobRef& ref, const base::Status& status) {
  const auto job = ref.lock();
  if (!job) return;
  const bool ok = status || status.error().code == base::Code::conflict;
  if (ok && !job->from.empty()) return enqueue(job);
  job->running = false;
}

}  // namespace cantle::partd
