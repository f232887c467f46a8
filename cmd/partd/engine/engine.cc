#include "cmd/partd/engine/engine.h"

#include "cmd/partd/engine/engine_impl.h"

namespace cantle::store {

using base::Code;

base::Result<std::unique_ptr<Engine>> Engine::open(EngineParts parts, const EngineConfig& config,
                                                   const Identity& identity) {
  constexpr uint64_t kSegmentMin = uint64_t{16} << 10;
  if (config.segment_bytes < kSegmentMin || config.segment_bytes % kFrameAlign != 0)
    return base::fail(Code::invalid, "segment size must be at least 16 KiB and a multiple of 8");
  if (config.segment_bytes > kMappedSegmentMax) return base::fail(Code::invalid, "segment size must be at most 16 GiB");
  auto impl = std::make_unique<Impl>(parts, config, identity);
  auto opened = impl->open();
  if (!opened && impl->catalog.index() && !impl->catalog.index()->health().condemned.empty()) {
    impl.reset();  // replay ran into damage; the second attempt rebuilds the index
    impl = std::make_unique<Impl>(parts, config, identity);
    opened = impl->open();
  }
  TRY(opened);
  return std::unique_ptr<Engine>(new Engine(std::move(impl)));
}

Engine::Engine(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Engine::~Engine() = default;

const RecoveryReport& Engine::report() const { return impl_->report; }
EngineStatus Engine::status() const { return impl_->status(); }
void Engine::on_fatal(std::function<void(const base::Error&)> fn) { impl_->health.on_fatal(std::move(fn)); }
void Engine::on_read_only(std::function<void(bool, const std::string&)> fn) {
  impl_->health.on_read_only(std::move(fn));
}
void Engine::tick() { impl_->tick(); }
void Engine::set_clock_confirmed(bool confirmed) { impl_->health.set_clock_confirmed(confirmed); }
void Engine::shutdown(std::function<void(base::Status)> done) { impl_->shutdown(std::move(done)); }

std::vector<Tenure> Engine::tenures() const {
  std::vector<Tenure> out;
  for (const auto& [partition, log] : impl_->catalog.live()) out.push_back(tenure_of(log->row()));
  for (const auto& id : impl_->catalog.aside()) out.push_back(tenure_of(impl_->catalog.others().at(id)));
  return out;
}

std::optional<Tenure> Engine::find(const model::PartitionId& partition) const {
  const Log* log = impl_->catalog.find_log(partition);
  if (log == nullptr) return std::nullopt;
  return tenure_of(log->row());
}

std::optional<Tenure> Engine::find(const TenureId& id) const {
  const TenureRow* row = impl_->catalog.find_row(id);
  if (row == nullptr || (row->state != RowState::live && row->state != RowState::aside)) return std::nullopt;
  return tenure_of(*row);
}

base::Status Engine::create(const TenureSpec& spec, Done done) {
  TRY(impl_->tenures.create(spec, std::move(done)));
  if (spec.mode == LogMode::push) impl_->changes.note_bypass(spec.id.partition, spec.table, spec.interval);
  return base::ok();
}
base::Status Engine::retag(const TenureId& from, const model::AssignmentId& to, Done done) {
  return impl_->tenures.retag(from, to, std::move(done));
}
base::Status Engine::set_aside(const TenureId& id, bool whole, Done done) {
  return impl_->tenures.set_aside(id, whole, std::move(done));
}
base::Status Engine::drop(const TenureId& id, Done done) { return impl_->tenures.drop(id, std::move(done)); }

void Engine::read_snapshot(const model::PartitionId& partition, const model::SnapshotPlace& place, uint32_t bytes,
                           std::function<void(base::Result<model::QuorumSnapshotPart>)> done) {
  impl_->snapshots.read_snapshot(partition, place, bytes, std::move(done));
}
base::Status Engine::refill(const model::PartitionId& partition, model::QuorumSnapshotPart part, Done done) {
  return impl_->installer.refill(partition, std::move(part), std::move(done));
}
model::SnapshotPlace Engine::refilled(const model::PartitionId& partition) const {
  const Log* log = impl_->catalog.find_log(partition);
  return log == nullptr || !log->row().refill ? model::SnapshotPlace{} : log->row().refill->place;
}
base::Status Engine::install(const model::PartitionId& partition, Done done) {
  return impl_->installer.install(partition, std::move(done));
}
base::Result<model::LogPoint> Engine::divide_at(const model::PartitionId& parent, const model::LogPoint& cut,
                                                const model::AttemptId& attempt, std::string_view point,
                                                const ChildSpec& low, const ChildSpec& high, Done done) {
  return impl_->reshaper.divide_at(parent, cut, attempt, point, low, high, std::move(done));
}
base::Result<model::LogPoint> Engine::divide(const model::PartitionId& parent, const model::AttemptId& attempt,
                                             std::string_view point, const ChildSpec& low, const ChildSpec& high,
                                             Done done) {
  return impl_->reshaper.divide(parent, attempt, point, low, high, std::move(done));
}
base::Result<model::LogPoint> Engine::merge_at(const MergeSpec& spec, Done done) {
  return impl_->reshaper.merge_at(spec, std::move(done));
}
base::Result<model::LogPoint> Engine::merge_ends(const model::PartitionId& low, const model::PartitionId& high,
                                                 const model::AttemptId& attempt, const ChildSpec& target, Done done) {
  return impl_->reshaper.merge_ends(low, high, attempt, target, std::move(done));
}
base::Status Engine::mark_whole(const TenureId& id, Done done) {
  return impl_->tenures.mark_whole(id, std::move(done));
}

base::Result<model::Lsn> Engine::append(const model::PartitionId& partition, std::string payload, Appended done) {
  return impl_->appender.append(partition, std::move(payload), std::move(done));
}
base::Status Engine::can_append(const model::PartitionId& partition) const {
  return impl_->appender.can_append(impl_->catalog.find_log(partition), {});
}
bool Engine::has_room(uint64_t payload_bytes) const { return impl_->appender.has_room(payload_bytes); }
base::Status Engine::ingest(const TenureId& id, Chunk chunk, Done done) {
  if (!chunk.records.empty()) done = impl_->changes.bypassing(id.partition, std::move(done));
  return impl_->tenures.ingest(id, std::move(chunk), std::move(done));
}

bool Engine::overloaded(const model::PartitionId& partition, uint64_t unbuilt_bytes) const {
  return impl_->quorum.overloaded(partition, unbuilt_bytes);
}

base::Result<model::BlockHeader> Engine::build(const model::PartitionId& partition, const BuildSpec& spec,
                                               std::string payload, Taken done) {
  return impl_->quorum.build(partition, spec, std::move(payload), std::move(done));
}
base::Result<model::LogPoint> Engine::take(const model::PartitionId& partition, const model::BlockHeader& header,
                                           std::string payload, Taken done, Sync sync) {
  return impl_->quorum.take(partition, header, std::move(payload), std::move(done), sync);
}
base::Status Engine::commit(const model::PartitionId& partition, model::Lsn lsn) {
  return impl_->quorum.commit_log(partition, lsn);
}
void Engine::footprint(const model::PartitionId& partition, base::Footprint& f) const {
  if (const Log* log = impl_->catalog.footprint(partition, f)) impl_->memtable.footprint(*log, f);
}
base::Status Engine::seal(const model::PartitionId& partition, model::Epoch promised, Done done) {
  return impl_->quorum.seal_log(partition, promised, std::move(done));
}
base::Status Engine::truncate(const model::PartitionId& partition, const model::LogPoint& keep, Done done) {
  return impl_->quorum.truncate_log(partition, keep, std::move(done));
}
model::Lsn Engine::visible(const model::PartitionId& partition) const {
  const Log* log = impl_->catalog.find_log(partition);
  return log == nullptr ? model::Lsn{} : log->seen();
}

uint64_t Engine::fence(const model::PartitionId& partition) const {
  const Log* log = impl_->catalog.find_log(partition);
  return log != nullptr && log->quorum() ? log->quorum()->fence().value_or(0) : 0;
}

uint64_t Engine::log_time_ms(const model::PartitionId& partition) const {
  const Log* log = impl_->catalog.find_log(partition);
  return log != nullptr && log->quorum() ? log->quorum()->tail().log_time_ms() : 0;
}

std::optional<QuorumLog> Engine::quorum_log(const model::PartitionId& partition) const {
  return impl_->quorum.quorum_state(partition);
}
model::Lsn Engine::oldest_epoch_start(const model::PartitionId& partition) const {
  const auto log = impl_->catalog.quorum_log_of(partition);
  return log ? (*log)->quorum()->history().epochs().oldest() : model::Lsn{};
}
base::Result<model::ClientSeries> Engine::series(const model::PartitionId& partition, uint64_t client) {
  return impl_->deduplication.series(partition, client);
}
const TxnEntries& Engine::txn_entries() const { return impl_->catalog.txn_entries(); }
const RecentDeletes& Engine::recent_deletes() const { return impl_->memtable.recent_deletes(); }
RangeCounts& Engine::range_counts() { return impl_->memtable.range_counts(); }
std::optional<model::LogGap> Engine::gap(const model::PartitionId& partition) const {
  return impl_->quorum.gap(partition);
}
base::Status Engine::mend(const model::PartitionId& partition, const model::LogGap& gap,
                          std::vector<model::Block> blocks, Done done) {
  return impl_->quorum.mend(partition, gap, std::move(blocks), std::move(done));
}
base::Result<std::vector<model::Block>> Engine::read_gap(const model::PartitionId& partition,
                                                         const model::LogGap& gap) {
  return impl_->log_reader.read_gap(partition, gap);
}
base::Result<std::vector<model::Block>> Engine::read_log(const model::PartitionId& partition, model::Lsn from,
                                                         size_t bytes_max) {
  return impl_->log_reader.read_log(partition, from, bytes_max);
}
void Engine::stream_log(const model::PartitionId& partition, model::Lsn from, size_t bytes_max, SeeBlock see,
                        LocateBlock locate, Done done) {
  impl_->log_reader.stream_log(partition, from, bytes_max, std::move(see), std::move(locate), std::move(done));
}
base::Result<Engine::Behind> Engine::read_behind(const model::PartitionId& partition, model::Lsn after,
                                                 size_t bytes_max) {
  return impl_->log_reader.read_behind(partition, after, bytes_max);
}
std::optional<model::LogPoint> Engine::point_at(const model::PartitionId& partition, model::Lsn lsn) {
  auto log = impl_->catalog.quorum_log_of(partition);
  if (!log) return std::nullopt;
  auto point = impl_->log_reader.find_point(**log, lsn);
  return point ? *point : std::nullopt;
}

base::Result<std::optional<Found>> Engine::get(const model::PartitionId& partition, std::string_view key) {
  return impl_->readers.get(partition, key);
}
base::Result<ScanEnd> Engine::scan(const model::PartitionId& partition, const ScanRange& range, const Each& each) {
  return impl_->readers.scan(partition, range, each);
}
base::Result<std::vector<uint32_t>> Engine::lacking(const model::PartitionId& partition,
                                                    const std::vector<Offer>& offers) {
  return impl_->readers.lacking(partition, offers);
}

// What is durable goes into the index first, if there is room, so that little of the overlay has to be kept.
void Engine::pin(const model::PartitionId& partition, std::function<void(base::Result<Pin>)> done) {
  const auto take = [self = impl_.get(), partition, done = std::move(done)](base::Status drained) {
    if (!drained) return done(base::fail(std::move(drained).error()));
    done(self->pins.pin_now(partition));
  };
  impl_->applier.drain(take, /*or_full=*/true);
}

base::Result<std::vector<Engine::Pin>> Engine::pin_together(const std::vector<model::PartitionId>& partitions) {
  return impl_->pins.pin_together(partitions);
}

void Engine::get_async(const model::PartitionId& partition, std::string_view key,
                       std::function<void(base::Result<std::optional<Fetched>>)> done) {
  if (index().cold())
    return impl_->loader.load_for_get(
        partition, key, [this, partition, kept = std::string(key), done = std::move(done)] {
          done(get(partition, kept).transform([](const std::optional<Found>& f) -> std::optional<Fetched> {
            if (!f) return std::nullopt;
            return Fetched{f->deleted, f->version, std::string(f->value), f->flags, f->expires_ms};
          }));
        });
  ScanRange range;
  range.from = std::string(key);
  range.to = range.from + '\0';
  range.tombstones = true;
  scan_async(partition, range, [done = std::move(done)](base::Result<ScanRows> rows) {
    if (!rows) return done(base::fail(std::move(rows).error()));
    if (rows->rows.empty()) return done(std::nullopt);
    done(std::move(rows->rows.front().record));
  });
}

void Engine::prefetch(const model::PartitionId& partition, std::span<const std::string_view> keys) {
  impl_->readers.prefetch(partition, keys);
}

bool Engine::needs_disk(const model::PartitionId& partition, std::string_view key) {
  return impl_->readers.needs_disk(partition, key);
}

void Engine::load(const model::PartitionId& partition, std::span<const std::string_view> keys,
                  std::function<void()> done) {
  impl_->loader.load(partition, keys, std::move(done));
}

void Engine::load_for_get(const model::PartitionId& partition, std::string_view key, std::function<void()> done) {
  impl_->loader.load_for_get(partition, key, std::move(done));
}

void Engine::scan_async(const model::PartitionId& partition, const ScanRange& range,
                        std::function<void(base::Result<ScanRows>)> done) {
  impl_->readers.read_async([self = impl_.get(), partition, range, done = std::move(done)]() mutable {
    self->readers.begin_scan(partition, range, std::move(done));
  });
}

void Engine::sample(const model::PartitionId& partition, uint32_t n,
                    std::function<void(base::Result<std::vector<std::string>>)> done) {
  impl_->readers.read_async([self = impl_.get(), partition, n, done = std::move(done)]() mutable {
    self->readers.begin_sample(partition, n, std::move(done));
  });
}

void Engine::scan_async(const Pin& pin, const ScanRange& range, std::function<void(base::Result<ScanRows>)> done) {
  impl_->pins.scan_pin(pin, range, std::move(done));
}

void Engine::hash(const model::PartitionId& partition, std::function<void(base::Result<HashAt>)> done) {
  const Log* log = impl_->catalog.find_log(partition);
  if (log == nullptr)
    return impl_->env.executor.defer(impl_->env.lifetime.guard(
        [done = std::move(done)] { done(base::fail(Code::not_found, "no such partition on this server")); }));
  impl_->maintenance.hash(log->id(), std::move(done));
}

Engine::Size Engine::size(const model::PartitionId& partition) const { return impl_->readers.size(partition); }

void Engine::sweep(const model::PartitionId& partition, Sweep step, Swept done) {
  impl_->sweeper.sweep(partition, std::move(step), std::move(done));
}
model::Lsn Engine::erased_through(const model::PartitionId& partition) const {
  return impl_->sweeper.erased_through(partition);
}
model::Lsn Engine::erased_through(const model::PartitionId& partition, const model::Interval& keys) const {
  return impl_->sweeper.erased_through(partition, keys);
}
std::vector<model::PartitionId> Engine::with_tombstone_per(uint64_t records) const {
  return impl_->sweeper.with_tombstone_per(records);
}
std::vector<model::PartitionId> Engine::with_tombstones() const { return impl_->sweeper.with_tombstones(); }
std::map<model::PartitionId, Expiring> Engine::expiring() const { return impl_->sweeper.expiring(); }
std::map<model::PartitionId, base::WallMs> Engine::next_expiries() const {
  return impl_->expiry_finder.next_expiries();
}
bool Engine::may_have_expired(const model::PartitionId& partition, std::string_view key, base::WallMs now) const {
  return impl_->expiry_finder.may_have_expired(partition, key, now);
}
void Engine::find_expired(const model::PartitionId& partition, std::string from, base::WallMs now, Swept done) {
  impl_->expiry_finder.find(partition, from, now, std::move(done));
}
void Engine::on_push_expiry(ExpiryListener listener) { impl_->memtable.on_push_expiry(std::move(listener)); }
void Engine::on_quorum_expiry(std::function<void(base::WallMs)> listener) {
  impl_->memtable.on_quorum_expiry(std::move(listener));
}
const model::TombstoneState& Engine::tombstone_state(const model::PartitionId& partition) const {
  static const model::TombstoneState kNone;
  const Log* log = impl_->catalog.find_log(partition);
  return log != nullptr && log->row().tombstones ? *log->row().tombstones : kNone;
}
void Engine::change_tombstone_state(const model::PartitionId& partition, TombstoneChange change, Done done) {
  impl_->sweeper.change_state(partition, std::move(change), std::move(done));
}

std::optional<model::LogPoint> Engine::log_end(const model::PartitionId& partition) const {
  const Log* log = impl_->catalog.find_log(partition);
  return log == nullptr ? std::nullopt : std::optional(log->end());
}
std::optional<model::LogPoint> Engine::durable(const model::PartitionId& partition) const {
  const Log* log = impl_->catalog.find_log(partition);
  return log == nullptr ? std::nullopt : std::optional(log->durable());
}
std::optional<model::LogPoint> Engine::applied(const model::PartitionId& partition) const {
  const Log* log = impl_->catalog.find_log(partition);
  return log == nullptr ? std::nullopt : std::optional(log->row().applied);
}
model::Version Engine::highest_version() const { return impl_->catalog.highest(); }
void Engine::set_needed(const TenureId& id, model::Lsn from) { impl_->segments.set_needed(id, from); }
void Engine::retain_log(const model::PartitionId& partition, uint64_t snapshot) {
  impl_->retention.retain_log(partition, snapshot);
}
void Engine::drain(Done done) { impl_->applier.drain(std::move(done)); }

void Engine::set_uncompressed(std::set<model::TableUuid> tables) {
  impl_->catalog.compression().exempt = std::move(tables);
}
std::vector<Engine::Damage> Engine::damaged() const { return impl_->integrity.damaged(); }
base::Status Engine::replace(const model::PartitionId& partition, const model::Interval& interval, std::string records,
                             Done done) {
  done = impl_->changes.bypassing(partition, std::move(done));
  impl_->sweeper.note_replaced(partition, interval, visible(partition));
  return impl_->integrity.replace(partition, interval, std::move(records), std::move(done));
}
void Engine::usage(std::function<void(const model::StorageUsage&)> done) { impl_->reclaimer.usage(std::move(done)); }
void Engine::purge_trash(const model::TableUuid& table, Done done) {
  impl_->reclaimer.purge_trash(table, std::move(done));
}
void Engine::compact() { impl_->reclaimer.compact(); }
uint64_t Engine::index_room() const { return impl_->health.index_room(); }
ChangeLog& Engine::changes() { return impl_->changes; }
Index& Engine::index() { return *impl_->catalog.index(); }

}  // namespace cantle::store
