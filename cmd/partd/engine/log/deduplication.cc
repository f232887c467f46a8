#include "cmd/partd/engine/log/deduplication.h"

#include <algorithm>
#include <utility>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/index/index_writer.h"
#include "cmd/partd/engine/index/memtable.h"
#include "cmd/partd/engine/index/readers.h"

namespace cantle::store {

namespace {

constexpr base::Duration kSweepEvery = std::chrono::minutes(10);
constexpr size_t kOwnerSamples = std::chrono::milliseconds(model::kSeriesExpiryMs) / kSweepEvery;
constexpr size_t kSweepRows = 500;  // looked at in one transaction

// Whose windows are still needed, and the log time of the one among their tenures that has come least far: a divided
// partition's rows are its children's, too, be it here or not.
using Owners = std::map<std::pair<model::PartitionId, model::ExtentId>, uint64_t>;

base::Result<Owners> owners_of(Source& source) {
  Owners owners;
  TRY_ASSIGN(const auto rows, read_tenures(source));
  const auto owns = [&](const model::PartitionId& partition, model::ExtentId extent, uint64_t time) {
    const auto [it, fresh] = owners.try_emplace({partition, extent}, time);
    if (!fresh) it->second = std::min(it->second, time);
  };
  for (const auto& row : rows) {
    if (!row.quorum) continue;
    if (!row.parts.empty()) owns(row.partition, series_key(row, 0).extent, row.quorum->log_time_ms);
    if (row.refill) owns(row.partition, row.refill->extent, row.refill->log_time_ms);
    for (const auto& origin : row.quorum->origins)  // in the time of that tenure
      owns(origin.partition, origin.extent,
           row.quorum->log_time_ms - std::min(row.quorum->log_time_ms, origin.shift_ms));
  }
  return owners;
}

// Of the rows from `from` on, those that nobody needs any more, and the key to go on from; empty: the end.
struct Swept {
  std::vector<std::string> rows;
  std::string next;
};

bool written_before(const Owners& sample, const SeriesKey& key, const model::SeriesWindow& window) {
  const auto owner = sample.find({key.partition, key.extent});
  return owner != sample.end() &&
         std::ranges::all_of(window.view(), [&](const auto& entry) { return entry.time_ms < owner->second; });
}

base::Result<Swept> look_over(Source& source, const std::string& from, std::shared_ptr<const Owners>& owners,
                              const Owners* an_hour_ago) {
  Swept swept;
  bool fresh = owners == nullptr;
  const auto look = [&]() -> base::Status {
    TRY_ASSIGN(auto all, owners_of(source));
    owners = std::make_shared<const Owners>(std::move(all));
    return base::ok();
  };
  if (fresh) TRY(look());
  TRY_ASSIGN(auto cursor, source.cursor(Db::series));
  TRY_ASSIGN(auto at, cursor->seek(from));
  for (size_t n = 0; at && n < kSweepRows; n++) {
    TRY_ASSIGN(const auto key, decode_series_key(at->key));
    TRY_ASSIGN(auto window, decode_series_row(at->value));
    auto owner = owners->find({key.partition, key.extent});
    if (owner == owners->end() && !std::exchange(fresh, true)) {  // of a tenure that came since the sweep began
      TRY(look());
      owner = owners->find({key.partition, key.extent});
    }
    const bool owned = owner != owners->end();
    if (owned) window.expire(owner->second);
    const bool outlived = an_hour_ago != nullptr && written_before(*an_hour_ago, key, window);
    if (!owned || window.empty() || outlived) swept.rows.emplace_back(at->key);
    TRY_ASSIGN(at, cursor->next());
  }
  if (at) swept.next = at->key;
  return swept;
}

}  // namespace

base::Result<model::ClientSeries> Deduplication::series(const model::PartitionId& partition, uint64_t client) {
  TRY_ASSIGN(const Log* log, catalog_.quorum_log_of(partition));
  TRY_ASSIGN(Reader * reader, readers_.turn_reader());
  model::ClientSeries out;
  out.now_ms = log->quorum()->tail().log_time_ms();
  const auto& row = *log->row().quorum;
  const auto join = [&](const SeriesKey& key, uint64_t shift_ms) -> base::Status {
    TRY_ASSIGN(auto known, read_series(*reader, key));
    if (memtable_.job())
      if (const auto* sealed = memtable_.job()->pending().series.find(key)) known.merge(*sealed);
    if (const auto* active = memtable_.pending().series.find(key)) known.merge(*active);
    if (shift_ms != 0) known.shift(shift_ms);
    out.window.merge(known);
    return base::ok();
  };
  TRY(join(series_key(log->row(), client), 0));
  for (const auto& origin : row.origins)
    if (origin.until_ms > out.now_ms) TRY(join({origin.partition, origin.extent, client}, origin.shift_ms));
  // The log time of a copy that was filled without them began with its log: what it lacks is older than that.
  out.whole = !log->row().hollow || row.series_whole || out.now_ms >= row.series_from_ms + model::kSeriesExpiryMs;
  return out;
}

bool Deduplication::series_sweep_due() const {
  if (!series_swept_to_.empty() || series_sweep_wanted_) return true;
  return catalog_.quorum_logs() > 0 && env_.clock.now() - last_series_sweep_ >= kSweepEvery;
}

// One step of it. Windows of which a part has expired stay whole: the next write of that client sees to them.
void Deduplication::sweep_series(std::function<void()> done) {
  if (series_swept_to_.empty()) {
    last_series_sweep_ = env_.clock.now();
    series_sweep_wanted_ = false;
  }
  const bool sample = series_swept_to_.empty() && last_series_sweep_ >= next_sample_;
  if (sample) next_sample_ = last_series_sweep_ + kSweepEvery;
  if (sample && owner_samples_.size() == kOwnerSamples) {
    owners_an_hour_ago_ = std::move(owner_samples_.front());
    owner_samples_.pop_front();
  }
  struct Step {
    std::string from, next;
    std::shared_ptr<const Owners> owners;
  };
  auto step = std::make_shared<Step>();
  step->from = series_swept_to_;
  step->owners = std::static_pointer_cast<const Owners>(series_owners_);
  index_writer_.index_txn(
      [step, an_hour_ago = std::static_pointer_cast<const Owners>(owners_an_hour_ago_)](WriteTxn& txn) -> base::Status {
        TRY_ASSIGN(auto swept, look_over(txn, step->from, step->owners, an_hour_ago.get()));
        for (const auto& key : swept.rows) TRY(txn.del(Db::series, key));
        step->next = std::move(swept.next);
        return base::ok();
      },
      [this, step, sample, done = std::move(done)](const base::Status& s) {
        done();
        if (sample) owner_samples_.push_back(step->owners);
        series_swept_to_ = s ? std::move(step->next) : std::string();
        series_owners_ = series_swept_to_.empty() ? nullptr : step->owners;
        series_sweep_wanted_ = series_sweep_wanted_ || !s;
      });
}

void Deduplication::start(base::Instant now) {
  last_series_sweep_ = now;
  series_sweep_wanted_ = catalog_.had_series();
}

}  // namespace cantle::store
