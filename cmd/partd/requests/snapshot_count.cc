#include "cmd/partd/requests/snapshot_count.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "cmd/partd/engine/index/pins.h"
#include "cmd/partd/engine/index/range_counts.h"
#include "cmd/partd/engine/index/readers.h"
#include "lib/common/model/expiry.h"
#include "lib/common/wire/codec.h"
#include "lib/store/index/rows.h"

namespace cantle::partd {

namespace {

constexpr size_t kCountReadsMax = 32, kCountBytesMax = size_t{4} << 20;

bool is_counted(const CountRequest& request, std::string_view routing_key) {
  const auto key = request.mapping->user_key(routing_key);
  return request.user_keys.contains(key) &&
         std::ranges::none_of(request.except, [key](const model::Interval& keys) { return keys.contains(key); });
}

}  // namespace

io::Task<Counted> count_snapshot(io::Loop& loop, store::Engine& engine, CountRequest request) {
  store::RangeCounts::Query query;
  query.filter = wire::encode(request.user_keys);
  for (const auto& keys : request.except) query.filter += wire::encode(keys);
  query.moment = request.pin.moment();
  query.as_of = request.as_of;
  // A cursor cannot have an empty bound, and no key sorts below this one.
  if (auto& begin = request.routing_keys.begin; begin == std::string(1, '\0')) begin.clear();

  uint64_t records = 0;
  for (size_t reads = 0, bytes = 0;; ++reads) {
    std::optional<model::Interval> unknown;
    for (const auto& part : request.pin.parts()) {
      const auto keys = part.interval.intersect(request.routing_keys);
      if (keys.empty()) continue;
      query.extent = part.extent;
      query.part = part.interval;
      auto known = engine.range_counts().find(query, keys, loop.now());
      records += known.count;
      unknown = std::move(known.unknown);
      if (unknown) break;
    }
    if (!unknown) co_return Counted{records, std::nullopt};
    auto& keys = *unknown;
    if (reads == kCountReadsMax || bytes >= kCountBytesMax) co_return Counted{records, keys.begin};

    const store::ScanRange range{.from = keys.begin, .to = keys.end, .records_max = store::RangeCounts::kReadRows};
    const auto page = co_await io::await_result<store::ScanRows>(
        [&](auto done) { engine.pins().scan_async(request.pin, range, done); });
    if (!page) co_return Counted{records, keys.begin};
    std::vector<store::RangeCounts::Row> rows;
    rows.reserve(page->rows.size());
    for (const auto& row : page->rows) {
      if (model::has_expired(row.record.expires_ms, request.as_of)) co_return Counted{records, keys.begin};
      rows.push_back({row.key, is_counted(request, row.key), row.record.expires_ms});
      bytes += row.record.value.size();
    }
    if (page->end.more) keys.end = page->end.resume;
    engine.range_counts().learn(query, keys, rows, page->end.more);
    records += std::ranges::count(rows, true, &store::RangeCounts::Row::counts);
    if (keys.end.empty()) co_return Counted{records, std::nullopt};
    request.routing_keys.begin = std::move(keys.end);
  }
}

}  // namespace cantle::partd
