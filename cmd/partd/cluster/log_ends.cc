#include "cmd/partd/cluster/log_ends.h"

#include <utility>

#include "cmd/partd/engine/replicas.h"
#include "lib/common/base/log.h"

namespace cantle::partd {

using base::Code;

namespace {

constexpr size_t kSystemWritesMax = 32;  // in flight; elections share the session and must not wait for long
constexpr base::Duration kSystemsEvery = std::chrono::seconds(1);

}  // namespace

void LogEnds::publish_systems() {
  if (!run_.draining() && (loop_.now() < next_at_ || writing_ + queue_.size() > 0)) return next_system();
  const auto all = tables_.copies();
  next_at_ = loop_.now() + kSystemsEvery + kSweepPausePerReplica * std::ssize(all);
  auto gone = std::exchange(published_, {});
  for (const auto& c : all) {
    const auto map = tables_.installed(c.table);
    if (!map || map->table != c.copy.table) continue;
    const auto parent = layout_.systems(coord::table_directory(c.table), c.copy.region);
    published_.insert(gone.extract(parent));
    auto& published = published_[parent];
    const auto* p = map->dropped || c.copy.aside ? nullptr : map->partitions.find(c.copy.partition);
    const auto* a = p == nullptr ? nullptr : model::find_assignment(*p, c.copy.assignment);
    const auto end = storage_.engine().replicas().durable(c.copy.partition);
    if (a == nullptr || !end) continue;
    if (!run_.draining() && (!model::answers_reads(a->state) || published == std::pair(a->id, a->slot))) continue;
    published = {a->id, a->slot};
    queue_.push_back({parent, coord::system_text({.slot = a->slot, .assignment = a->id, .version = end->lsn})});
  }
  for (const auto& entry : gone) queue_.push_back({entry.first, std::nullopt});
  next_system();
}

void LogEnds::next_system() {
  while (writing_ < kSystemWritesMax && !queue_.empty() && session_.connected()) {
    const auto write = std::move(queue_.front());
    queue_.pop_front();
    writing_++;
    write_system(write, false);
  }
}

// Requests of one session run in order, so the two creations need only one round trip.
void LogEnds::write_system(const Write& write, bool missing) {
  const auto done = lifetime_.guard([this, write](const auto& result) {
    finish(write, result ? base::ok() : base::Status(base::fail(result.error())));
  });
  if (!write.text) return session_.remove(path(write), coord::kAnyVersion, done);
  if (missing) {
    session_.create(write.parent, "", coord::CreateMode::persistent, [](const auto&) {});
    return session_.create(path(write), *write.text, coord::CreateMode::persistent, done);
  }
  session_.set(path(write), *write.text, coord::kAnyVersion,
               lifetime_.guard([this, write, done](const base::Result<coord::Stat>& set) {
                 if (!set && set.error().code == Code::not_found) return write_system(write, true);
                 done(set);
               }));
}

void LogEnds::finish(const Write& write, const base::Status& status) {
  writing_--;
  // not_found: the region's znode has been removed, or the metadata servers have not created it yet.
  const bool missing = !status && status.error().code == Code::not_found;
  if (!status && (write.text || !missing)) published_[write.parent].reset();
  if (!status && !missing && session_.connected() && !std::exchange(warned_, true))
    base::log(base::Level::warn, "log-end-not-published",
              {{"path", path(write)}, {"error", to_string(status.error())}});
  if (status) warned_ = false;
  next_system();
}

}  // namespace cantle::partd
