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
void Engine::drain(Done done) { impl_->applier.drain(std::move(done)); }

Replicas& Engine::replicas() const { return impl_->replicas; }
Tenures& Engine::tenures() const { return impl_->tenures; }
Reshaper& Engine::reshaper() const { return impl_->reshaper; }
Appender& Engine::appender() const { return impl_->appender; }
QuorumLogs& Engine::quorum_logs() const { return impl_->quorum; }
LogReader& Engine::log_reader() const { return impl_->log_reader; }
Deduplication& Engine::deduplication() const { return impl_->deduplication; }
ChangeLog& Engine::changes() const { return impl_->changes; }
Snapshots& Engine::snapshots() const { return impl_->snapshots; }
SnapshotInstaller& Engine::installer() const { return impl_->installer; }
Readers& Engine::readers() const { return impl_->readers; }
PageLoader& Engine::loader() const { return impl_->loader; }
Pins& Engine::pins() const { return impl_->pins; }
Sweeper& Engine::sweeper() const { return impl_->sweeper; }
ExpiryFinder& Engine::expiry_finder() const { return impl_->expiry_finder; }
IndexIntegrity& Engine::integrity() const { return impl_->integrity; }
Reclaimer& Engine::reclaimer() const { return impl_->reclaimer; }
const TxnEntries& Engine::txn_entries() const { return impl_->catalog.txn_entries(); }
const RecentDeletes& Engine::recent_deletes() const { return impl_->memtable.recent_deletes(); }
RangeCounts& Engine::range_counts() { return impl_->memtable.range_counts(); }
Index& Engine::index() { return *impl_->catalog.index(); }

void Engine::set_needed(const TenureId& id, model::Lsn from) { impl_->segments.set_needed(id, from); }
void Engine::retain_log(const model::PartitionId& partition, uint64_t snapshot) {
  impl_->retention.retain_log(partition, snapshot);
}
void Engine::set_uncompressed(std::set<model::TableUuid> tables) {
  impl_->catalog.compression().exempt = std::move(tables);
}
uint64_t Engine::index_room() const { return impl_->health.index_room(); }
void Engine::on_push_expiry(ExpiryListener listener) { impl_->memtable.on_push_expiry(std::move(listener)); }
void Engine::on_quorum_expiry(std::function<void(base::WallMs)> listener) {
  impl_->memtable.on_quorum_expiry(std::move(listener));
}

void Engine::hash(const model::PartitionId& partition, std::function<void(base::Result<HashAt>)> done) {
  const Log* log = impl_->catalog.find_log(partition);
  if (log == nullptr)
    return impl_->env.executor.defer(impl_->env.lifetime.guard(
        [done = std::move(done)] { done(base::fail(Code::not_found, "no such partition on this server")); }));
  impl_->maintenance.hash(log->id(), std::move(done));
}

}  // namespace cantle::store
