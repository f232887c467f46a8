#include "cmd/partd/cluster/log_ends.h"

namespace cantle::partd {

using base::Code;

namespace {

constexpr size_t kSystemWritesMax = 128;  // in flight; the coordination service syncs them together

}  // namespace

// regions/<n>/systems/<server>: tenure and log end, for people and for a rebuild. Written at start, fill, split and
// stop.
void LogEnds::publish_systems() {
  systems_stale_ = !run_.draining() && loop_.now() < systems_at_;
  if (systems_stale_) return;
  const auto all = tables_.copies();
  systems_at_ = loop_.now() + kSweepPausePerReplica * std::ssize(all);
  for (const auto& c : all) {
    if (c.copy.aside || c.role == "unknown" || c.role == "child") continue;
    const auto map = tables_.installed(c.table);
    const auto* p = map ? map->partitions.find(c.copy.partition) : nullptr;
    const auto* a = p == nullptr ? nullptr : model::find_assignment(*p, c.copy.assignment);
    const auto end = storage_.engine().durable(c.copy.partition);
    if (a == nullptr || !end) continue;
    const auto done = systems_done_.find(a->id);
    if (!run_.draining() &&
        (!model::answers_reads(a->state) || (done != systems_done_.end() && done->second == a->slot)))
      continue;
    systems_done_[a->id] = a->slot;
    const auto path = layout_.system(coord::table_directory(c.table), c.copy.region, storage_.identity().server);
    systems_.emplace_back(path, coord::system_text({.slot = a->slot, .assignment = a->id, .version = end->lsn}));
  }
  next_system();
}

void LogEnds::next_system() {
  for (; writing_systems_ < kSystemWritesMax && !systems_.empty() && session_.connected(); systems_.pop_front())
    write_system(systems_.front().first, systems_.front().second);
}

void LogEnds::write_system(const std::string& path, const std::string& text) {
  writing_systems_++;
  const auto next = [this, alive = alive_.flag()] {
    if (!*alive) return;
    writing_systems_--;
    next_system();
  };
  session_.set(path, text, coord::kAnyVersion, [this, path, text, next](base::Result<coord::Stat> r) {
    if (r || r.error().code != Code::not_found) return next();
    session_.create(path, text, coord::CreateMode::persistent, [next](base::Result<std::string>) { next(); });
  });
}

}  // namespace cantle::partd
