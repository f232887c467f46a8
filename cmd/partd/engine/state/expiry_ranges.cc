#include "cmd/partd/engine/state/expiry_ranges.h"

#include <algorithm>
#include <bit>
#include <iterator>
#include <utility>

#include "lib/wire/block.h"

namespace cantle::store {
namespace {

constexpr size_t kSpanOverheadBytes = 96;

bool is_before_end(const std::string& key, const std::string& end) { return end.empty() || key < end; }

// The span that contains `key`, or else the next one.
auto span_from(auto& spans, const std::string& key) {
  const auto next = spans.upper_bound(key);
  return next != spans.begin() && is_before_end(key, std::prev(next)->second.end) ? std::prev(next) : next;
}

uint64_t common_prefix_bits(const std::string& a, const std::string& b) {
  const auto [x, y] = std::mismatch(a.begin(), a.end(), b.begin(), b.end());
  const int bits = x == a.end() || y == b.end() ? 0 : std::countl_zero(static_cast<uint8_t>(*x ^ *y));
  return static_cast<uint64_t>(8 * (x - a.begin()) + bits);
}

// The value that a share of 1 / `divisor` of the others precede.
uint64_t lower_quantile(std::vector<uint64_t> values, int divisor) {
  const auto nth = values.begin() + std::ssize(values) / divisor;
  std::nth_element(values.begin(), nth, values.end());
  return *nth;
}

}  // namespace

void ExpiryRanges::add(Range range) {
  auto& spans = extents_[range.part.extent];
  auto& [begin, end] = range.part.interval;
  auto it = span_from(spans, begin);
  const auto reaches_end = [&last = end](const Span& s) { return s.end.empty() || (!last.empty() && last <= s.end); };
  if (it != spans.end() && it->first <= begin && reaches_end(it->second)) {
    it->second.due_ms = std::min(it->second.due_ms, range.due_ms);
    return;
  }
  for (; it != spans.end() && is_before_end(it->first, end); it = erase(spans, it)) {
    if (it->first < begin) begin = it->first;
    if (reaches_end(it->second)) end = it->second.end;
    range.due_ms = std::min(range.due_ms, it->second.due_ms);
    range.rows += it->second.rows;
  }
  insert(spans, it, std::move(begin), {std::move(end), range.due_ms, range.rows});
  if (bytes_ > shrink_at_) shrink();
}

void ExpiryRanges::apply(const Change& change) {
  auto end = change.key + '\0';
  if (!change.deleted) return add({{change.extent, {change.key, std::move(end)}}, change.expires_ms});
  const auto extent = extents_.find(change.extent);
  if (extent == extents_.end()) return;
  const auto it = extent->second.find(change.key);
  if (it != extent->second.end() && it->second.end == end) erase(extent->second, it);
}

void ExpiryRanges::add_records(const std::vector<Part>& parts, std::string_view records) {
  wire::RecordReader in(records);
  for (model::RecordView r; in.next(r);) {
    if (r.op != model::Op::put || r.expires_ms == 0) continue;
    for (const auto& part : parts)
      if (part.interval.contains(r.key)) apply({part.extent, std::string(r.key), r.expires_ms});
  }
}

void ExpiryRanges::add_unsearched(model::ExtentId extent, const ExtentRow& row) {
  for (const auto& piece : row.pieces)
    if (!piece.freeing() && (piece.counts.expiring || !piece.counts.all))
      add({{extent, piece.interval}, 0, piece.counts.record_count + 1});
}

void ExpiryRanges::drop(model::ExtentId extent) {
  auto& spans = extents_[extent];
  for (auto it = spans.begin(); it != spans.end();) it = erase(spans, it);
  extents_.erase(extent);
}

base::WallMs ExpiryRanges::next_due(const Part& part) const {
  const auto extent = extents_.find(part.extent);
  if (extent == extents_.end()) return kNever;
  const auto& spans = extent->second;
  const auto last = part.interval.end.empty() ? spans.end() : spans.lower_bound(part.interval.end);
  base::WallMs due_ms = kNever;
  for (auto it = span_from(spans, part.interval.begin); it != last; ++it) due_ms = std::min(due_ms, it->second.due_ms);
  return due_ms;
}

std::vector<ExpiryRanges::Range> ExpiryRanges::take_due(const std::vector<Part>& parts, base::WallMs now,
                                                        uint64_t rows_max) {
  std::vector<Range> taken;
  uint64_t rows = 0;
  for (const auto& [extent, keys] : parts) {
    if (keys.empty() || !extents_.contains(extent)) continue;
    auto& spans = extents_.at(extent);
    split_at(spans, keys.begin);
    split_at(spans, keys.end);
    auto it = spans.lower_bound(keys.begin);
    while (rows < rows_max && it != spans.end() && is_before_end(it->first, keys.end)) {
      if (it->second.due_ms > now) {
        ++it;
        continue;
      }
      rows += it->second.rows;
      taken.push_back({{extent, {it->first, it->second.end}}, it->second.due_ms, it->second.rows});
      it = erase(spans, it);
    }
  }
  return taken;
}

void ExpiryRanges::insert(Spans& spans, Spans::iterator before, std::string begin, Span span) {
  bytes_ += kSpanOverheadBytes + begin.size() + span.end.size();
  spans.try_emplace(before, std::move(begin), std::move(span));
}

ExpiryRanges::Spans::iterator ExpiryRanges::erase(Spans& spans, Spans::iterator at) {
  bytes_ -= kSpanOverheadBytes + at->first.size() + at->second.end.size();
  return spans.erase(at);
}

void ExpiryRanges::split_at(Spans& spans, const std::string& key) {
  const auto it = span_from(spans, key);
  if (it == spans.end() || it->first >= key) return;
  auto& low = it->second;
  bytes_ = bytes_ - low.end.size() + key.size();
  low.rows = (low.rows + 1) / 2;
  insert(spans, std::next(it), key, {std::exchange(low.end, key), low.due_ms, low.rows});
}

// Extents with few ranges keep their precision. Each keeps at least one range, even if that exceeds the limit.
void ExpiryRanges::shrink() {
  for (size_t before = SIZE_MAX; bytes_ < before && bytes_ > bytes_max_ / 8 * 7;) {
    before = bytes_;
    size_t most = 0;
    for (const auto& [extent, spans] : extents_) most = std::max(most, spans.size());
    for (auto& [extent, spans] : extents_)
      if (spans.size() > std::max<size_t>(most / 2, 1)) merge_neighbours(spans);
  }
  shrink_at_ = std::max(bytes_max_, bytes_ + bytes_max_ / 8);
}

// The number of permanent records between two ranges is unknown, so the quarter of the pairs whose keys differ most
// stay apart. Of the other pairs, the smaller half are merged.
void ExpiryRanges::merge_neighbours(Spans& spans) {
  std::vector<uint64_t> prefixes, rows, candidates;
  for (auto low = spans.begin(), high = std::next(low); high != spans.end(); low = high++) {
    prefixes.push_back(common_prefix_bits(low->first, high->second.end));
    rows.push_back(low->second.rows + high->second.rows);
  }
  const auto prefix_min = lower_quantile(prefixes, 4);
  for (size_t i = 0; i < rows.size(); i++)
    if (prefixes[i] >= prefix_min) candidates.push_back(rows[i]);
  const auto rows_max = lower_quantile(std::move(candidates), 2);
  auto low = spans.begin();
  for (size_t i = 0; i < rows.size(); i++) {
    const auto high = std::next(low);
    if (prefixes[i] < prefix_min || rows[i] > rows_max) {
      low = high;
      continue;
    }
    low->second.end.swap(high->second.end);
    low->second.due_ms = std::min(low->second.due_ms, high->second.due_ms);
    low->second.rows = rows[i++];
    low = erase(spans, high);
  }
}

}  // namespace cantle::store
