#include "lib/store/index/scan.h"

#include <algorithm>
#include <utility>

#include "lib/common/model/space/box.h"

namespace cantle::store {
namespace {

using base::ok;

// A page of a box scan ends after this many seeks, so that a box that matches little cannot occupy a thread for long.
constexpr uint32_t kGapsMax = 1024;

// Is `a` before `b` in the order of the scan?
bool before(std::string_view a, std::string_view b, bool reverse) { return reverse ? a > b : a < b; }

// Shortens `rest` to what follows the gap in the box that `key` is in. False if nothing does.
bool skip_gap_at(std::string_view key, const ScanRange& range, model::Interval& rest) {
  (range.reverse ? rest.end : rest.begin) = key;
  return range.box->skip_gap(rest, range.reverse);
}

// What follows the run in the order of the scan. False if nothing does.
bool skip_run(const TombstoneRuns::Ranges::value_type& run, bool reverse, model::Interval& rest) {
  (reverse ? rest.end : rest.begin) = reverse ? run.first : run.second;
  return !rest.empty();
}

const TombstoneRuns::Ranges* runs_of(const ScanPlan& plan, size_t part) {
  return plan.runs.empty() ? nullptr : plan.runs[part].get();
}

// The newer half's and the older half's entries of one part, merged.
OverlayRows overlay_rows_of(const OverlaySnapshot& overlay, const Part& part, const ScanRange& range,
                            const TombstoneRuns::Ranges* runs) {
  OverlayRows out;
  if (overlay.active->empty() && !overlay.sealed) return out;
  std::vector<Half::Walk> walks;
  walks.reserve(2);
  walks.emplace_back(*overlay.active, part.extent);
  if (overlay.sealed) walks.emplace_back(*overlay.sealed, part.extent);
  const Entry* at[2] = {};
  const auto seek = [&](const model::Interval& keys) {
    for (size_t i = 0; i < walks.size(); i++)
      at[i] = range.reverse ? walks[i].seek_before(keys.end) : walks[i].seek(keys.begin);
  };
  seek(part.interval);
  uint32_t live = 0;
  size_t bytes = 0;
  for (;;) {
    for (auto*& e : at)
      if (e != nullptr && !part.interval.contains(e->key())) e = nullptr;
    if (at[0] == nullptr && at[1] == nullptr) return out;
    // Of an equal key the active half's is the newer.
    const bool second = at[0] == nullptr || (at[1] != nullptr && before(at[1]->key(), at[0]->key(), range.reverse));
    const Entry* entry = at[second ? 1 : 0];
    if (range.box && !range.box->contains(entry->key())) {
      auto rest = part.interval;
      if (++out.gaps == kGapsMax) out.bound = std::string(entry->key());
      if (out.bound || !skip_gap_at(entry->key(), range, rest)) return out;
      seek(rest);
      continue;
    }
    if (const auto* run = TombstoneRuns::find(runs, entry->key())) {
      auto rest = part.interval;
      if (!skip_run(*run, range.reverse, rest)) return out;
      seek(rest);
      continue;
    }
    if (live >= range.records_max || bytes >= range.bytes_max) {
      out.bound = std::string(out.entries.back()->key());
      return out;
    }
    if (!second) entry = overlay.active->entry_at(overlay.moment, entry);
    if (entry == nullptr) {
      at[0] = range.reverse ? walks[0].prev() : walks[0].next();
      continue;
    }
    out.entries.push_back(entry);
    if (!entry->deleted || range.tombstones) live++;
    bytes += entry->key().size() + entry->value_size;
    for (size_t i = 0; i < walks.size(); i++)
      while (at[i] != nullptr && at[i]->key() == entry->key())
        at[i] = range.reverse ? walks[i].prev() : walks[i].next();
  }
}

class Merge {
 public:
  Merge(Source& source, const ScanPlan& plan, const EachFound& each, std::vector<TombstoneRun>& found)
      : source_(source), plan_(plan), range_(plan.range), each_(each), found_(found) {}

  base::Result<ScanEnd> run() {
    static const OverlayRows kNone;
    for (size_t i = 0; i < plan_.parts.size() && !end_.more; i++) {
      extent_ = plan_.parts[i].extent;
      TRY(one(plan_.parts[i], plan_.overlay.empty() ? kNone : plan_.overlay[i], runs_of(plan_, i)));
      end_run();
    }
    return std::move(end_);
  }

 private:
  base::Status one(const Part& part, const OverlayRows& overlay, const TombstoneRuns::Ranges* runs) {
    RecordKey keys(part.extent);
    size_t next = 0;
    std::optional<Part> after_gap;
    end_.examined += overlay.entries.size() + overlay.gaps;
    const auto each = [&](const RowAt& row) -> base::Result<bool> {
      end_.examined++;
      while (next < overlay.entries.size() && before(overlay.entries[next]->key(), row.key, range_.reverse))
        if (!give(*overlay.entries[next++])) return false;
      if (overlay.bound && before(*overlay.bound, row.key, range_.reverse)) return false;
      if (outside_box(row.key)) {
        after_gap = skip_gap(part, row.key);
        return false;
      }
      if (const auto* run = TombstoneRuns::find(runs, row.key)) {
        join_run(run->first, run->second);
        if (auto rest = part; skip_run(*run, range_.reverse, rest.interval)) after_gap = std::move(rest);
        return false;
      }
      const Entry* same =
          next < overlay.entries.size() && overlay.entries[next]->key() == row.key ? overlay.entries[next++] : nullptr;
      if (same != nullptr && same->version >= row.row.version) return give(*same);
      if (range_.skip_damaged && !value_of(source_, keys, row, buffer_)) return true;
      return give(keys, row);
    };
    TRY(each_row(source_, part, range_.reverse, each, range_.skip_damaged));
    while (const auto rest = std::exchange(after_gap, std::nullopt))
      TRY(each_row(source_, *rest, range_.reverse, each, range_.skip_damaged));
    while (next < overlay.entries.size() && !end_.more)
      if (!give(*overlay.entries[next++])) break;
    if (overlay.bound && !end_.more) stop_behind(*overlay.bound);
    return failed_ ? base::Status(base::fail(std::move(*failed_))) : ok();
  }

  void extend_run(std::string_view key) {
    if (plan_.runs.empty()) return;
    if (run_length_++ == 0) run_first_ = key;
    run_last_ = key;
  }

  // Any tombstone next to a known run is worth adding to it, or a queue would leave many short runs.
  void join_run(const std::string& begin, const std::string& end) {
    auto& keys = joined_ ? *joined_ : joined_.emplace(model::Interval{begin, end});
    keys.begin = std::min(keys.begin, begin);
    keys.end = std::max(keys.end, end);
  }

  void end_run() {
    if (run_length_ >= (joined_ ? 1 : kRunTombstonesMin)) {
      const auto& [low, high] = std::minmax(run_first_, run_last_);
      model::Interval keys{low, high + '\0'};
      if (joined_) keys = {std::min(keys.begin, joined_->begin), std::max(keys.end, joined_->end)};
      found_.push_back({extent_, std::move(keys)});
    }
    run_length_ = 0;
    joined_.reset();
  }

  bool outside_box(std::string_view key) const { return range_.box && !range_.box->contains(key); }

  // What this page still has to read of `part`.
  std::optional<Part> skip_gap(Part part, std::string_view key) {
    if (!skip_gap_at(key, range_, part.interval)) return std::nullopt;
    if (++gaps_ < kGapsMax) return part;
    stop_behind(key);
    return std::nullopt;
  }

  bool give(const Entry& e) {
    return emit(e.key(), e.deleted, e.value_size, [&] {
      auto value = e.value(buffer_);
      if (value) return Found{e.deleted, e.version, *value, e.flags, e.expires_ms()};
      failed_ = std::move(value).error();
      return Found{e.deleted, e.version, {}, e.flags, e.expires_ms()};
    });
  }
  bool give(RecordKey& keys, const RowAt& at) {
    return emit(at.key, at.row.deleted, at.row.length, [&] {
      auto value = value_of(source_, keys, at, buffer_);
      if (value) return Found{at.row.deleted, at.row.version, *value, at.row.flags, at.row.expires_ms};
      failed_ = std::move(value).error();
      return Found{at.row.deleted, at.row.version, {}, at.row.flags, at.row.expires_ms};
    });
  }

  template <class MakeFound>
  bool emit(std::string_view key, bool deleted, size_t value_size, MakeFound&& found) {
    if (deleted && !range_.tombstones) {
      extend_run(key);
      return true;
    }
    if (run_length_ != 0 || joined_) end_run();
    const size_t size = key.size() + value_size;
    if (given_ > 0 && (given_ >= range_.records_max || bytes_ + size > range_.bytes_max)) {
      end_.more = true;
      end_.resume = range_.reverse ? last_ : std::string(key);
      return false;
    }
    const Found f = found();
    if (failed_) return false;
    given_++;
    bytes_ += size;
    if (range_.reverse) last_ = key;
    if (each_(key, f)) return true;
    stop_behind(key);
    return false;
  }

  void stop_behind(std::string_view key) {
    end_.more = true;
    end_.resume = std::string(key);
    if (!range_.reverse) end_.resume += '\0';
  }

  Source& source_;
  const ScanPlan& plan_;
  const ScanRange& range_;
  const EachFound& each_;
  std::vector<TombstoneRun>& found_;
  // The tombstones and known runs since the last live record.
  model::ExtentId extent_;
  size_t run_length_ = 0;
  std::string run_first_, run_last_;
  std::optional<model::Interval> joined_;
  ScanEnd end_;
  uint32_t given_ = 0, gaps_ = 0;
  size_t bytes_ = 0;
  std::string last_, buffer_;
  std::optional<base::Error> failed_;
};

}  // namespace

ScanPlan plan_scan(const std::vector<Part>& parts, const ScanRange& range) {
  ScanPlan plan;
  plan.range = range;
  plan.range.records_max = std::max<uint32_t>(range.records_max, 1);
  for (const auto& part : parts) {
    Part clipped{part.extent, part.interval.intersect({range.from, range.to})};
    if (!clipped.interval.empty()) plan.parts.push_back(std::move(clipped));
  }
  if (range.reverse) std::reverse(plan.parts.begin(), plan.parts.end());
  return plan;
}

void skip_tombstones(ScanPlan& plan, RunsOf runs_of) {
  if (plan.range.tombstones || plan.range.box || plan.range.skip_damaged) return;
  for (const auto& part : plan.parts) plan.runs.push_back(runs_of(part.extent));
}

void collect(ScanPlan& plan, const Overlay& overlay) {
  overlay.settle();
  collect(plan, OverlaySnapshot{overlay.active(), overlay.sealed()});
}

void collect(ScanPlan& plan, const OverlaySnapshot& overlay) {
  for (size_t i = 0; i < plan.parts.size(); i++)
    plan.overlay.push_back(overlay_rows_of(overlay, plan.parts[i], plan.range, runs_of(plan, i)));
  plan.held.push_back(overlay.active);
  if (overlay.sealed) plan.held.push_back(overlay.sealed);
}

base::Result<ScanEnd> merge(Source& source, const ScanPlan& plan, const EachFound& each) {
  std::vector<TombstoneRun> unused;
  return merge(source, plan, each, unused);
}

base::Result<ScanEnd> merge(Source& source, const ScanPlan& plan, const EachFound& each,
                            std::vector<TombstoneRun>& found) {
  return Merge(source, plan, each, found).run();
}

}  // namespace cantle::store
