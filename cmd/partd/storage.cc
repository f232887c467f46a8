#include "cmd/partd/storage.h"

#include <algorithm>
#include <utility>

#include "cmd/partd/engine/replicas.h"
#include "lib/common/base/log.h"
#include "lib/common/model/map/compression.h"
#include "lib/common/model/map/table_config.h"

namespace cantle::partd {

using base::Code;
using base::Level;

constexpr size_t kRecoveriesKept = 16;

store::EngineConfig Storage::engine_config() const {
  if (config_.engine) return *config_.engine;
  store::EngineConfig engine;
  const auto& memory = config_.memory;
  engine.overlay_bytes = std::min(uint64_t{config_.overlay_mib} << 20, memory.memtable);
  engine.queue_bytes_max = std::min(engine.queue_bytes_max, memory.journal_queue);
  engine.tail_bytes = std::min(engine.tail_bytes, memory.uncommitted);
  if (memory.index_step < engine.slice_bytes) {
    engine.slice_records = static_cast<uint32_t>(engine.slice_records * memory.index_step / engine.slice_bytes);
    engine.slice_bytes = memory.index_step;
  }
  engine.retention_time = std::chrono::hours(config_.retention_hours);
  engine.retention_bytes = uint64_t{config_.retention_mib} << 20;
  const uint64_t cache_max = config_.cache_mib != 0 ? (uint64_t{config_.cache_mib} << 20) / 4 : memory.record_cache;
  engine.record_cache_bytes = std::min(engine.record_cache_bytes, cache_max);
  engine.runs_from = uint64_t{config_.runs_from_mib} << 20;
  engine.read_threads = config_.read_threads;
  engine.trash_time = std::chrono::hours(config_.trash_hours);
  return engine;
}

std::unique_ptr<TimedExecutor> Storage::make_executor() {
  return std::make_unique<TimedExecutor>(host_, static_cast<int>(config_.read_threads), run_.health().speed());
}

// A directory that has been enrolled is opened as a whole at once; at the first start the incarnation is known, and
// the store opened, only then.
base::Status Storage::open_dir(const model::ClusterUuid& cluster) {
  TRY_ASSIGN(dir_, store::DataDir::open(host_.disk(), {{config_.own.id}, cluster}));
  TRY(host_.claim_index(dir_->identity()));
  TRY_ASSIGN(state_, StateFile::load(host_.disk(), host_.random()));
  saved_children_ = state_.children;
  return recover();
}

base::Status Storage::open_in(const model::ClusterUuid& cluster, uint32_t format) {
  if (!dir_) TRY(open_dir(cluster));
  TRY(raise_format(format));
  return recover();
}

// The engine writes data that older builds cannot read, so the id file must lock them out first.
base::Status Storage::recover() {
  if (engine_ || identity().number.value == 0 || identity().format < model::kFormatServed) return base::ok();
  TRY(open_store());
  if (engine_->report().clean) return base::ok();
  // This process may end before it has published where the previous one stopped.
  state_.recovered[identity().incarnation] = recovered_end_;
  if (state_.recovered.size() > kRecoveriesKept) state_.recovered.erase(state_.recovered.begin());
  (void)save_state();  // a full disk must not prevent a start
  return base::ok();
}

std::optional<uint64_t> Storage::recovered_end(model::Incarnation process) const {
  if (process == identity().incarnation) return recovered_end_;
  const auto found = state_.recovered.find(process);
  return found == state_.recovered.end() ? std::nullopt : std::optional(found->second);
}

base::Status Storage::open_store() {
  const auto began = host_.loop().refresh_now();
  TRY_ASSIGN(page_, store::LivePage::create(host_.disk(), dir_->identity().incarnation));
  indexes_ = host_.make_index_factory();
  const std::vector<model::TableUuid> uncompressed(state_.uncompressed.begin(), state_.uncompressed.end());
  auto config = engine_config();
  config.uncompressed_tables = uncompressed;
  TRY_ASSIGN(engine_, store::Engine::open({host_.disk(), *indexes_, *executor_, host_.loop(), page_.get()}, config,
                                          dir_->identity()));
  const auto& report = engine_->report();
  base::log(Level::notice, "store-open",
            {{"incarnation", dir_->identity().incarnation.value},
             {"clean", report.clean ? "yes" : "no"},
             {"records", report.records},
             {"torn_bytes", report.torn_bytes},
             {"damaged", report.damaged.size()},
             {"left_bytes", report.left_bytes},
             {"ms", base::to_ms(host_.loop().refresh_now() - began)}});
  // Forget tables that were dropped while the server was down.
  auto saved = std::exchange(state_.uncompressed, {});
  for (const auto& replica : engine_->replicas().all()) state_.uncompressed.insert(saved.extract(replica.table));
  engine_->set_uncompressed(state_.uncompressed);
  engine_->set_clock_confirmed(false);
  const auto status = engine_->status();
  recovered_end_ = status.head.sequence;
  store_read_only_ = status.read_only;
  engine_->on_fatal([this](const base::Error& error) { run_.fail(base::Error(error).wrap("the store failed")); });
  engine_->on_read_only([this](bool read_only, const std::string& reason) {
    base::log(read_only ? Level::error : Level::notice, read_only ? "store-read-only" : "store-writable",
              {{"reason", reason}});
    store_read_only_ = read_only;
    read_only_changed_(read_only ? reason : "");
  });
  return base::ok();
}

base::Status Storage::set_number(model::ServerNumber number) {
  const auto& id = identity();
  if (id.number == number) return base::ok();
  if (id.number.value != 0)
    return base::fail(Code::identity, "this data directory was server number " + to_string(id.number) +
                                          ", nodes/info/" + id.server.name + " says " + to_string(number));
  TRY(dir_->set_number(number));
  return open_store();
}

void Storage::apply_compression_option(const model::Metadata& map) {
  const bool off = !map.dropped && model::option(map, model::kCompressionOption) == model::kCompressionNone;
  const bool changed = off ? state_.uncompressed.insert(map.table).second : state_.uncompressed.erase(map.table) != 0;
  if (!changed) return;
  engine_->set_uncompressed(state_.uncompressed);
  remember_soon();
}

void Storage::raise_incarnation(model::Incarnation used, std::function<void()> done) {
  // A stale directory's journal does not show how far the server got.
  if (!std::exchange(state_.recovered, {}).empty()) remembered(save_state());
  if (identity().incarnation > used) return done();
  const auto reopen = [this, used, done = std::move(done)] {
    engine_.reset();
    executor_ = make_executor();
    auto status = dir_->raise_incarnation(used);
    if (status) status = open_store();
    status ? done() : run_.fail(status.error());
  };
  engine_->shutdown(
      [this, reopen](const base::Status& closed) { closed ? timers_.after({}, reopen) : run_.fail(closed.error()); });
}

base::Status Storage::set_restored(bool restored) {
  state_.restored = restored;
  if (restored) state_.rolled_back_ms = host_.loop().wall_ms();
  return save_state();
}

void Storage::remember_push(const proto::push::Remember& e) {
  state_.seen = e.seen;
  state_.children = e.children;
  remember_soon();
}

void Storage::remember_quorum(const std::map<model::TableUuid, model::TxnSeq>& seen) {
  state_.quorum_seen = seen;
  remember_soon();
}

bool Storage::flush_state() {
  if (unremembered_) remember();
  return !unremembered_;
}

base::Status Storage::save_state() {
  finished_save_ = ++newest_save_;
  const std::lock_guard lock(saving_);
  TRY(state_.save(host_.disk()));
  saved_children_ = state_.children;
  return base::ok();
}

bool Storage::saving_child(const model::PartitionId& child) const {
  const auto is_it = [&](const proto::push::ChildOf& known) { return known.child == child; };
  return std::ranges::any_of(state_.children, is_it) && std::ranges::none_of(saved_children_, is_it);
}

// A save on the loop would stop the heartbeats if the disk stalls. The saved map versions may lag, as they do on a full
// disk.
void Storage::remember_soon() {
  // Queue one save at a time, because the journal's next segment waits in the same lane.
  if (newest_save_ != finished_save_) return;
  const auto saved = std::make_shared<base::Status>();
  const auto copy = std::make_shared<const StateFile>(state_);
  const uint64_t number = ++newest_save_;
  const auto save = [this, number, saved, copy] {
    const std::lock_guard lock(saving_);
    if (number == newest_save_) *saved = copy->save(host_.disk());
  };
  executor_->run(store::Lane::background, save, lifetime_.guard([this, number, saved, copy] {
    if (number == newest_save_ || !*saved) remembered(*saved);
    if (number != newest_save_) return;
    finished_save_ = number;
    if (*saved) saved_children_ = copy->children;
    if (state_.seen != copy->seen || state_.quorum_seen != copy->quorum_seen || state_.children != copy->children ||
        state_.uncompressed != copy->uncompressed)
      remember_soon();
  }));
}

void Storage::remembered(const base::Status& saved) {
  unremembered_ = !saved;
  if (saved) return;
  // Full disk: what is remembered makes the next start stricter, and explains copies that are to be made, which wait.
  // Any other error is final.
  if (saved.error().code == Code::no_space)
    return base::log(base::Level::warn, "remember", {{"error", to_string(saved.error())}});
  run_.fail(saved.error());
}

}  // namespace cantle::partd
