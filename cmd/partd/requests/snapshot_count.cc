#include "cmd/partd/requests/snapshot_count.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "cmd/partd/engine/index/pins.h"
#include "cmd/partd/engine/index/range_counts.h"
#include "cmd/partd/engine/index/readers.h"
#include "lib/common/model/expiry.h"
#include "lib/common/wire/codec.h"
#include "lib/store/index/rows.h"

namespace cantle::partd {

namespace {

class SnapshotCount : public std::enable_shared_from_this<SnapshotCount> {
 public:
  SnapshotCount(io::Loop& loop, store::Engine& engine, CountRequest request, std::function<void(Counted)> done)
      : loop_(loop), engine_(engine), request_(std::move(request)), done_(std::move(done)) {
    query_.filter = wire::encode(request_.user_keys);
    for (const auto& keys : request_.except) query_.filter += wire::encode(keys);
    query_.moment = request_.pin.moment();
    query_.as_of = request_.as_of;
    // A cursor cannot have an empty bound, and no key sorts below this one.
    if (auto& begin = request_.routing_keys.begin; begin == std::string(1, '\0')) begin.clear();
  }

  void step() {
    for (const auto& part : request_.pin.parts()) {
      const auto keys = part.interval.intersect(request_.routing_keys);
      if (keys.empty()) continue;
      query_.extent = part.extent;
      query_.part = part.interval;
      auto known = engine_.range_counts().find(query_, keys, loop_.now());
      records_ += known.count;
      if (known.unknown) return read(*known.unknown);
    }
    done_({records_, std::nullopt});
  }

 private:
  static constexpr size_t kReadsMax = 32, kBytesMax = size_t{4} << 20;

  void read(const model::Interval& keys) {
    if (reads_++ == kReadsMax || bytes_ >= kBytesMax) return done_({records_, keys.begin});
    engine_.pins().scan_async(request_.pin,
                              {.from = keys.begin, .to = keys.end, .records_max = store::RangeCounts::kReadRows},
                              std::bind_front(&SnapshotCount::was_read, shared_from_this(), keys));
  }

  void was_read(model::Interval keys, const base::Result<store::ScanRows>& page) {
    if (!page) return done_({records_, keys.begin});
    std::vector<store::RangeCounts::Row> rows;
    rows.reserve(page->rows.size());
    for (const auto& row : page->rows) {
      if (model::has_expired(row.record.expires_ms, request_.as_of)) return done_({records_, keys.begin});
      rows.push_back({row.key, counts(request_.mapping->user_key(row.key)), row.record.expires_ms});
      bytes_ += row.record.value.size();
    }
    if (page->end.more) keys.end = page->end.resume;
    engine_.range_counts().learn(query_, keys, rows, page->end.more);
    records_ += std::ranges::count(rows, true, &store::RangeCounts::Row::counts);
    if (keys.end.empty()) return done_({records_, std::nullopt});
    request_.routing_keys.begin = std::move(keys.end);
    step();
  }

  bool counts(std::string_view key) const {
    return request_.user_keys.contains(key) &&
           std::ranges::none_of(request_.except, [key](const model::Interval& keys) { return keys.contains(key); });
  }

  io::Loop& loop_;
  store::Engine& engine_;
  CountRequest request_;
  const std::function<void(Counted)> done_;
  store::RangeCounts::Query query_;
  uint64_t records_ = 0;
  size_t reads_ = 0, bytes_ = 0;
};

}  // namespace

void count_snapshot(io::Loop& loop, store::Engine& engine, CountRequest request, std::function<void(Counted)> done) {
  std::make_shared<SnapshotCount>(loop, engine, std::move(request), std::move(done))->step();
}

}  // namespace cantle::partd
