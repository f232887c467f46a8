#include "cmd/partd/engine/index/range_counts.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "lib/common/model/expiry.h"

namespace cantle::store {

namespace {

template <class Chunks>
auto chunk_of(Chunks& chunks, std::string_view key) {
  return std::prev(chunks.upper_bound(absl::string_view(key.data(), key.size())));
}

template <class Chunks>
model::Interval keys_of(const Chunks& chunks, typename Chunks::const_iterator chunk) {
  const auto next = std::next(chunk);
  return {chunk->first, next == chunks.end() ? "" : next->first};
}

}  // namespace

RangeCounts::Filtered* RangeCounts::lookup(const Query& query) {
  const auto extent = extents_.find(query.extent);
  if (extent == extents_.end()) return nullptr;
  const auto found = std::ranges::find(extent->second, query.filter, &Filtered::filter);
  return found == extent->second.end() ? nullptr : &*found;
}

RangeCounts::Known RangeCounts::find(const Query& query, model::Interval keys, base::Instant now) {
  auto* filtered = lookup(query);
  if (filtered == nullptr) {
    if (chunks_ >= kChunksMax) return {0, std::move(keys)};
    auto& all = extents_[query.extent];
    filtered = all.size() < kFiltersMax ? &all.emplace_back() : &*std::ranges::min_element(all, {}, &Filtered::used);
    chunks_ = chunks_ - filtered->chunks.size() + 1;
    *filtered = {query.filter, now, {{"", Chunk{clock_}}}};
  }
  filtered->used = now;
  auto& chunks = filtered->chunks;
  split(chunks, query.part.begin);
  split(chunks, query.part.end);
  Known known;
  for (auto it = chunk_of(chunks, keys.begin); it != chunks.end(); ++it) {
    if (!keys.end.empty() && it->first >= keys.end) break;
    const auto& chunk = it->second;
    const auto next = std::next(it);
    const bool inside =
        it->first >= keys.begin && (keys.end.empty() || (next != chunks.end() && next->first <= keys.end));
    if (!inside || !chunk.count || chunk.written > query.moment || model::has_expired(chunk.expires_ms, query.as_of))
      return {known.count, keys_of(chunks, it).intersect(keys)};
    known.count += *chunk.count;
  }
  return known;
}

void RangeCounts::learn(const Query& query, const model::Interval& keys, std::span<const Row> rows, bool stopped) {
  auto* filtered = lookup(query);
  if (filtered == nullptr) return;
  auto& chunks = filtered->chunks;
  if (!stopped || rows.size() < 2) {
    if (stopped) split(chunks, keys.end);
    return record(chunks, query.moment, keys, rows);
  }
  const size_t half = rows.size() / 2;
  const std::string middle(rows[half].key);
  for (const auto& key : {keys.begin, middle, keys.end}) split(chunks, key);
  record(chunks, query.moment, {keys.begin, middle}, rows.first(half));
  record(chunks, query.moment, {middle, keys.end}, rows.subspan(half));
}

void RangeCounts::split(Chunks& chunks, const std::string& key) {
  const auto whole = chunk_of(chunks, key);
  if (whole->first == key || chunks_ >= kChunksMax) return;
  const Chunk uncounted{whole->second.written};
  whole->second = uncounted;
  chunks.emplace(key, uncounted);
  chunks_++;
}

void RangeCounts::record(Chunks& chunks, uint64_t moment, const model::Interval& keys, std::span<const Row> rows) {
  const auto it = chunk_of(chunks, keys.begin);
  auto& chunk = it->second;
  if (keys_of(chunks, it) != keys || chunk.written > moment) return;
  chunk.count = static_cast<uint32_t>(std::ranges::count(rows, true, &Row::counts));
  chunk.expires_ms = 0;
  for (const auto& row : rows)
    if (row.expires_ms != 0 && (chunk.expires_ms == 0 || row.expires_ms < chunk.expires_ms))
      chunk.expires_ms = row.expires_ms;
}

void RangeCounts::invalidate(model::ExtentId extent, std::string_view key) {
  const auto found = extents_.find(extent);
  if (found == extents_.end()) return;
  for (auto& filtered : found->second) chunk_of(filtered.chunks, key)->second = {clock_};
}

void RangeCounts::clear() {
  extents_.clear();
  chunks_ = 0;
  clock_++;
}

// Chunks are never joined, so those of deleted records only go when all are forgotten.
void RangeCounts::expire(base::Instant now) {
  if (now < expire_at_) return;
  expire_at_ = now + kIdleMax;
  if (chunks_ >= kChunksMax) return clear();
  chunks_ = 0;
  for (auto& [extent, all] : extents_) {
    std::erase_if(all, [now](const Filtered& filtered) { return now - filtered.used > kIdleMax; });
    for (const auto& filtered : all) chunks_ += filtered.chunks.size();
  }
  std::erase_if(extents_, [](const auto& entry) { return entry.second.empty(); });
}

}  // namespace cantle::store
