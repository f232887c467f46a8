#include "cmd/partd/engine/index/page_loader.h"

#include <memory>
#include <utility>

#include "cmd/partd/engine/catalog.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/footprint.h"
#include "lib/store/index/content.h"
#include "lib/store/index/runs/run_format.h"

namespace cantle::store {

void PageLoader::load(const model::PartitionId& partition, std::span<const std::string_view> keys,
                      std::function<void()> done) {
  next_.only_gets = false;
  add(partition, keys, std::move(done));
}

void PageLoader::load_for_get(const model::PartitionId& partition, std::string_view key, std::function<void()> done) {
  add(partition, {&key, 1}, std::move(done));
}

void PageLoader::add(const model::PartitionId& partition, std::span<const std::string_view> keys,
                     std::function<void()> done) {
  next_.keys.reserve(kLoadBatchKeys);
  next_.done.reserve(kLoadBatchKeys);
  if (const Log* log = catalog_.find_log(partition))
    for (const auto key : keys)
      for (const auto& part : log->row().parts)
        if (key.size() <= model::kRoutingKeyMax && part.interval.contains(key))
          next_.keys.emplace_back(RecordKey(part.extent).of(key));
  loaded_ += keys.size();
  next_.done.push_back(std::move(done));
  if (next_.keys.size() >= kLoadBatchKeys) return start_next();
  if (next_.done.size() == 1) env_.executor.defer(env_.lifetime.guard([this] { start_if_idle(); }));
}

// Errors are left to the read that follows on the loop.
void PageLoader::Batch::read(Reader& reader) {
  constexpr size_t kTypicalRowBytes = 256;
  for (const auto& key : keys) base::Footprint::prefetch(key.data(), key.size());
  if (only_gets)
    reader.fetch(keys);
  else
    for (const auto& key : keys) reader.prefetch(Db::records, key);
  rows = {reader.snapshot_id(), {}};
  rows.packed.reserve(keys.size() * kTypicalRowBytes);
  std::string buffer;
  for (const std::string_view key : keys) {
    const auto row = reader.get(Db::records, key);
    if (row && row->value_or("").size() <= kRunRowMax) {
      rows.pack(key, *row);
      if (!*row || !decode_stored(**row).value_or(StoredRow{}).in_pieces) continue;
    }
    RecordKey stored(model::ExtentId{base::get_u32_be(key.data())});
    (void)read_record(reader, stored, key.substr(extent_prefix(key).size()), buffer);
  }
  reader.reset();
}

void PageLoader::start_next() {
  if (!next_.done.empty()) start(std::make_shared<Batch>(std::exchange(next_, {})));
}

void PageLoader::start_if_idle() {
  if (running_ == 0 || (running_ < env_.config.read_threads && running_keys_ < kLoadBatchKeys)) start_next();
}

void PageLoader::start(const std::shared_ptr<Batch>& batch) {
  running_++;
  running_keys_ += batch->keys.size();
  readers_.read_async([this, batch] {
    auto reader = readers_.pooled_reader().value_or(nullptr);
    const auto task = [batch, reader] {
      if (reader) batch->read(*reader);
    };
    env_.executor.run(Lane::read, task, env_.lifetime.guard([this, batch, reader] {
      if (reader) readers_.give_back(reader);
      running_--;
      running_keys_ -= batch->keys.size();
      start_if_idle();
      // The turn's new requests go first, so that their reads overlap with these answers. Serving them is itself
      // deferred, possibly after this call.
      env_.executor.defer(env_.lifetime.guard(
          [this, batch] { env_.executor.defer(env_.lifetime.guard([this, batch] { finish(batch); })); }));
    }));
  });
}

// After a commit the loop must look the rows up itself, and fetch() may not have left their pages in memory.
void PageLoader::finish(const std::shared_ptr<Batch>& batch) {
  if (!readers_.use_loaded(batch->rows) && std::exchange(batch->only_gets, false)) return start(batch);
  answer(batch, 0);
}

// The rest of a batch of large values waits, so that the replies of this turn can be sent first.
void PageLoader::answer(const std::shared_ptr<Batch>& batch, size_t from) {
  while (from < batch->done.size() && !readers_.turn_is_full()) batch->done[from++]();
  if (from < batch->done.size()) env_.executor.defer(env_.lifetime.guard([this, batch, from] { answer(batch, from); }));
}

void PageLoader::get_async(const model::PartitionId& partition, std::string_view key,
                           std::function<void(base::Result<std::optional<Fetched>>)> done) {
  if (catalog_.index()->cold())
    return load_for_get(partition, key, [this, partition, kept = std::string(key), done = std::move(done)] {
      done(readers_.get(partition, kept).transform([](const std::optional<Found>& f) -> std::optional<Fetched> {
        if (!f) return std::nullopt;
        return Fetched{f->deleted, f->version, std::string(f->value), f->flags, f->expires_ms};
      }));
    });
  ScanRange range;
  range.from = std::string(key);
  range.to = range.from + '\0';
  range.tombstones = true;
  readers_.scan_async(partition, range, [done = std::move(done)](base::Result<ScanRows> rows) {
    if (!rows) return done(base::fail(std::move(rows).error()));
    if (rows->rows.empty()) return done(std::nullopt);
    done(std::move(rows->rows.front().record));
  });
}

}  // namespace cantle::store
