#include "lib/store/engine/page_loader.h"

#include <memory>
#include <utility>

#include "lib/store/index/content.h"

namespace cantle::store {

void PageLoader::load(const model::PartitionId& partition, std::span<const std::string_view> keys,
                      std::function<void()> done) {
  if (const Log* log = catalog_.find_log(partition))
    for (const auto key : keys)
      for (const auto& part : log->row.parts)
        if (key.size() <= model::kRoutingKeyMax && part.interval.contains(key))
          next_.keys.emplace_back(part.extent, key);
  loaded_ += keys.size();
  next_.done.push_back(std::move(done));
  if (next_.keys.size() >= kLoadBatchKeys) return start();
  if (next_.done.size() == 1) env_.executor.defer(env_.guarded([this] { start(); }));
}

// Errors are left to the read that follows on the loop.
void PageLoader::start() {
  if (next_.done.empty()) return;
  readers_.read_async([this, batch = std::make_shared<Batch>(std::exchange(next_, {}))] {
    auto reader = readers_.pooled_reader().value_or(nullptr);
    const auto task = [batch, reader] {
      if (!reader) return;
      for (const auto& [extent, key] : batch->keys) reader->prefetch(Db::records, RecordKey(extent).of(key));
      std::string buffer;
      for (const auto& [extent, key] : batch->keys) {
        RecordKey keys(extent);
        (void)read_record(*reader, keys, key, buffer);
      }
      reader->reset();
    };
    env_.executor.run(Lane::read, task, env_.guarded([this, batch, reader] {
      if (reader) readers_.give_back(reader);
      for (const auto& done : batch->done) done();
    }));
  });
}

}  // namespace cantle::store
