#include "cmd/partd/quorum/log_writer.h"

#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/replicas.h"
#include "lib/common/base/check.h"
#include "lib/common/base/log.h"
#include "lib/common/base/testing.h"

namespace cantle::partd::quorum {

using base::Code;

base::Result<proto::quorum::Leader::Placed> LogWriter::build(const Replica& r, const proto::quorum::Build& e,
                                                             std::string payload) {
  r.store_footprint.prefetch();
  if (engine_.replicas().log_end(r.partition)->lsn.next() != e.first)
    return base::fail(Code::unavailable, "the write was queued after one that the server could not store; retry");
  CRASH_POINT("partd.before_build");
  const auto done = [this, id = r.handle](const base::Result<model::LogPoint>& point) {
    CRASH_POINT("partd.built_durable");
    group_commit_.synced(loop_.now());
    if (point) durable(id, *point);
  };
  TRY_ASSIGN(const auto header,
             engine_.quorum_logs().build(r.partition, {e.kind, e.epoch, e.commit, true}, payload, done));
  const proto::quorum::Leader::Placed placed{header.first, point_of(header), payload.size()};
  group_commit_.appended(loop_.now());
  group_commit_.note_block_size(payload.size());
  auto& blocks = kept_[r];
  if (!blocks) blocks = std::make_unique<std::map<model::Lsn, Built>>();
  const auto& block = (*blocks)[header.last()] = {header, std::move(payload)};
  if (on_built_) on_built_(r, block);
  return placed;
}

// The next blocks are appended at once, so that they share a sync. Commits and replies follow when that has started.
void LogWriter::durable(ReplicaHandle id, const model::LogPoint& point) {
  replicas_.run(id, [&](Replica& r, Out& out) { r.machine->synced(loop_.now(), point, out); });
  if (on_synced_) on_synced_();
  synced_.push_back(id);
  if (synced_.size() > 1) return;
  loop_.defer(lifetime_.guard([this] {
    for (const auto handle : synced_)
      replicas_.run(handle, [&](Replica& r, Out& out) { r.machine->durable(loop_.now(), out); });
    synced_.clear();
  }));
}

void LogWriter::commit(const Replica& r, model::Lsn lsn) {
  CRASH_POINT("partd.commit");
  r.store_footprint.prefetch();
  if (const auto done = engine_.quorum_logs().commit(r.partition, lsn); !done)
    base::log(base::Level::error, "commit",
              {{"partition", to_string(r.partition)}, {"lsn", lsn.value}, {"error", to_string(done.error())}});
  r.store_footprint.clear();
  engine_.quorum_logs().footprint(r.partition, r.store_footprint);
  r.machine_footprint.clear();
  r.machine->footprint(r.machine_footprint);
  r.machine_footprint.add(kept_[r].get());
}

void LogWriter::perform(Replica& r, proto::quorum::ForgetBlocks& e) {
  if (const auto& blocks = kept_[r]) blocks->erase(blocks->begin(), blocks->upper_bound(e.through));
}

proto::quorum::LentBlock LogWriter::receive(Block&& block) {
  proto::quorum::LentBlock one{0, block.header, {}};
  if (model::is_cut_mark(block.header.kind)) one.attempt = model::attempt_of_cut(block.payload).value_or(one.attempt);
  one.call = blocks_.add(std::make_unique<Block>(std::move(block)));
  return one;
}

std::optional<base::Instant> LogWriter::syncing_since() const {
  return syncing_.use_count() > 1 ? std::optional(*syncing_) : std::nullopt;
}

void LogWriter::perform(Replica& r, proto::quorum::Take& e) {
  r.store_footprint.prefetch();
  const auto held = blocks_.take(e.call);
  CHECK(held != nullptr);
  auto& block = *held;
  if (!syncing_since()) *syncing_ = loop_.now();
  auto done = [this, id = r.handle, syncing = syncing_](const base::Result<model::LogPoint>& point) {
    CRASH_POINT("partd.taken_durable");
    *syncing = loop_.now();
    if (!point) return;
    replicas_.run(id, [&](Replica& to, Out& out) {
      to.machine->synced(loop_.now(), *point, out);
      to.machine->durable(loop_.now(), out);
    });
  };
  const auto taken = engine_.quorum_logs().take(r.partition, block.header, std::move(block.payload), std::move(done),
                                                e.urgent ? store::Sync::now : store::Sync::soon);
  if (taken) return;
  base::log(
      base::Level::warn, "take",
      {{"partition", to_string(r.partition)}, {"lsn", block.header.first.value}, {"error", to_string(taken.error())}});
  replicas_.run(r, [&](Out& out) {
    r.machine->take_failed(loop_.now(), engine_.replicas().log_end(r.partition).value_or(model::LogPoint{}),
                           taken.error(), out);
  });
}

void LogWriter::perform(Replica&, proto::quorum::Release& e) { blocks_.take(e.call); }

void LogWriter::perform(Replica& r, proto::quorum::Truncate& e) {
  base::log(base::Level::notice, "truncate", {{"partition", to_string(r.partition)}, {"keep", e.keep.lsn.value}});
  const auto done = [this, id = r.handle](const base::Status& status) {
    CRASH_POINT("partd.truncated");
    replicas_.run(id, [&](Replica& to, Out& out) { to.machine->truncated(loop_.now(), status, out); });
  };
  if (const auto asked = engine_.quorum_logs().truncate(r.partition, e.keep, done); !asked)
    loop_.defer([done, asked] { done(asked); });
}

}  // namespace cantle::partd::quorum
