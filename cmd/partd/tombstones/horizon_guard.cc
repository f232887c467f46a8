#include "cmd/partd/tombstones/horizon_guard.h"

#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/index/sweeper.h"
#include "cmd/partd/engine/replicas.h"
#include "lib/common/base/log.h"
#include "lib/common/model/expiry.h"
#include "lib/common/wire/block.h"

namespace cantle::partd {

using base::Code;
using proto::tombstones::Content;
using proto::tombstones::Opening;
using proto::tombstones::Standing;

namespace {

constexpr size_t kOpeningMax = 16;  // waiting bulk.begin requests per replica

bool is_fenced(store::Engine& engine, const model::PartitionId& partition, Standing from, bool snapshot,
               std::string_view key, const model::Version& version) {
  bool key_absent = false;
  if (model::is_expiry_version(version)) {
    const auto found = engine.readers().get(partition, key);
    key_absent = found && !*found;
  }
  return drops(engine.replicas().tombstone_state(partition), from, snapshot, key, version, key_absent);
}

}  // namespace

base::Status HorizonGuard::check_write(const model::Metadata& map, std::string_view key,
                                       const model::Version& version) const {
  const auto* partition = map.find(key);
  if (partition == nullptr || version.none() || version > engine_.replicas().tombstone_state(partition->id).floor)
    return base::ok();
  return base::fail(Code::invalid, "version " + to_string(version) +
                                       " is older than the table's tombstone_grace; write again without a version");
}

Standing HorizonGuard::standing(const model::Envelope& envelope) const {
  const auto map = push_.machine().installed(envelope.table);
  const auto tenure = engine_.replicas().find(envelope.partition);
  if (!map || !tenure) return {};
  const auto& horizon = engine_.replicas().tombstone_state(envelope.partition).horizon;
  bool intact = tenure->whole;
  // A restored replica takes old records only from senders that have missed none of the collections it knows of.
  if (const auto own = heard_.find(envelope.to_assignment);
      intact && own != heard_.end() && push_.machine().heal(envelope.partition) != 0) {
    const auto sender = own->second.find(envelope.from_assignment);
    intact = sender == own->second.end() || proto::tombstones::behind(sender->second, horizon, tenure->interval);
  }
  return proto::tombstones::standing_of(*map, envelope, tenure->interval.begin, intact, horizon);
}

bool HorizonGuard::filter(const model::Envelope& envelope, bool snapshot, std::string& records, uint32_t& count) {
  const auto& state = engine_.replicas().tombstone_state(envelope.partition);
  if (state.floor.none()) return false;
  model::RecordView r;
  bool any_old = false;
  for (wire::RecordReader in(records); !any_old && in.next(r);) any_old = r.version <= state.floor;
  if (!any_old || push_.machine().admit(envelope, push::Purpose::bulk).kind != push::Admission::Kind::ok) return false;

  const auto from = standing(envelope);
  std::string kept;
  uint32_t seen = 0, dropped = 0;
  wire::RecordReader in(records);
  for (; in.next(r); seen++) {
    if (is_fenced(engine_, envelope.partition, from, snapshot, r.key, r.version))
      dropped++;
    else
      wire::append_record(kept, r);
  }
  if (!in.status() || seen != count) return false;
  count_dropped(envelope, from, dropped);
  records = std::move(kept);
  count -= dropped;
  return count == 0;
}

void HorizonGuard::filter(const model::Digest& digest, std::vector<uint32_t>& lacking) {
  const auto& state = engine_.replicas().tombstone_state(digest.envelope.partition);
  if (state.floor.none() || lacking.empty()) return;
  const auto from = standing(digest.envelope);
  const auto dropped = [&](uint32_t i) {
    return is_fenced(engine_, digest.envelope.partition, from, true, digest.entries[i].key, digest.entries[i].version);
  };
  count_dropped(digest.envelope, from, std::erase_if(lacking, dropped));
}

void HorizonGuard::count_dropped(const model::Envelope& envelope, Standing from, size_t records) {
  dropped_ += records;
  if (records == 0 || from.sender != Standing::Sender::removed || warned_ == envelope.from_assignment) return;
  warned_ = envelope.from_assignment;
  base::log(base::Level::warn, "old-records-dropped",
            {{"table", envelope.table}, {"partition", to_string(envelope.partition)}, {"from", envelope.from.name}});
}

void HorizonGuard::open_stream(const model::BulkBegin& message, const store::Done& done) {
  const auto partition = message.envelope.partition;
  const auto& state = engine_.replicas().tombstone_state(partition);
  const auto horizon = message.horizon.value_or(model::Horizon{});
  const auto from = standing(message.envelope);
  if (from.sender != Standing::Sender::serving && from.sender != Standing::Sender::ancestor) return done(base::ok());
  const auto tenure = engine_.replicas().find(partition);
  const auto keys = tenure->interval;
  const auto map = push_.machine().installed(message.envelope.table);
  if (from.sender == Standing::Sender::ancestor) {
    if (!proto::tombstones::ancestor_must_wait(state, *map, *map->find(keys.begin), message.envelope))
      return done(base::ok());
    return done(base::fail(Code::unavailable, "the replica must first hear from a serving peer; retry later"));
  }
  const auto content = tenure->whole && push_.machine().heal(partition) != 0 ? Content::restored
                       : from.complete                                       ? Content::complete
                                                                             : Content::partial;
  auto& heard = heard_[message.envelope.to_assignment];
  const auto opening = decide_opening(state, content, keys, *map->find(keys.begin), heard, message);
  if (content == Content::restored || opening == Opening::refuse)
    heard[message.envelope.from_assignment] = horizon;
  else
    heard_.erase(message.envelope.to_assignment);
  if (opening == Opening::refuse)
    return done(base::fail(Code::unavailable,
                           "both replicas are incomplete and wait for an intact one; start the table's other servers, "
                           "or run zkctl node dead for lost ones"));
  auto raised = state;
  raised.raise(horizon, keys);
  if (!state.unverified && raised == state) return done(base::ok());

  auto& waiting = opening_[partition];
  if (waiting.size() == kOpeningMax)
    return done(base::fail(Code::unavailable, "the replica is discarding outdated records; retry later"));
  waiting.emplace_back(message, done);
  if (waiting.size() > 1) return;
  push_.input(push::VersionSeen{raised.floor});
  tasks_.run(adopt(partition, horizon, keys, opening == Opening::discard),
             std::bind_front(&HorizonGuard::finish, this, partition));
}

io::Task<> HorizonGuard::adopt(model::PartitionId partition, model::Horizon horizon, model::Interval keys,
                               bool outdated) {
  auto& sweeper = engine_.sweeper();
  const auto raise = [horizon, keys, outdated](model::TombstoneState& stored) {
    stored.raise(horizon, keys);
    stored.unverified = outdated;
  };
  CO_TRY(co_await io::await_result([&](auto done) { sweeper.change_state(partition, raise, done); }));
  if (!outdated) co_return base::ok();

  const auto select = [horizon](std::string_view key, const store::Found& f) { return f.version <= horizon.at(key); };
  store::SweepPage page;
  const auto erase_next = [&](auto done) { sweeper.sweep(partition, {page.next, select, true}, done); };
  do {
    CO_TRY_ASSIGN(page, co_await io::await_result<store::SweepPage>(erase_next));
  } while (!page.next.empty());
  const auto verified = [](model::TombstoneState& state) { state.unverified = false; };
  co_return co_await io::await_result([&](auto done) { sweeper.change_state(partition, verified, done); });
}

void HorizonGuard::finish(const model::PartitionId& partition, const base::Status& status) {
  push_.replica_changed(partition);
  const auto waiting = opening_.extract(partition);
  for (const auto& [message, done] : waiting.mapped()) status ? open_stream(message, done) : done(status);
}

}  // namespace cantle::partd
