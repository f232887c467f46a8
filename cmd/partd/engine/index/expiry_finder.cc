#include "cmd/partd/engine/index/expiry_finder.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "lib/store/index/content.h"

namespace cantle::store {

struct ExpiryFinder::Search {
  using Range = ExpiryRanges::Range;
  static constexpr uint64_t kRowsPerRange = 64;
  // An expired record stays covered in case its delete fails. The delay lets a successful one reach the index first.
  static constexpr uint64_t kRecheckMs = 2000;

  model::PartitionId partition;
  model::Interval keys;
  base::WallMs now = 0;
  Engine::Swept done;
  std::shared_ptr<Index> index;  // outlives the reader
  std::shared_ptr<Reader> reader;
  std::vector<Range> due, kept;
  uint64_t examined = 0;
  base::Status status = base::ok();
  Engine::SweepPage page;

  void read_all() {
    uint64_t estimate = 0;
    for (const auto& range : due) {
      estimate += range.rows;
      const bool reads = status && page.next.empty();
      if (reads) status = read(range);
      if (!reads || !status) kept.push_back(range);
    }
    if (page.next.empty() && estimate >= kSweepPageRows && due.back().part.interval.end != keys.end)
      page.next = due.back().part.interval.end;
    reader->reset();
  }

  base::Status read(const Range& range) {
    uint64_t first_row = 0;  // of kept.back(), if that lies in this range
    return each_row(*reader, range.part, false, [&](const RowAt& at) -> base::Result<bool> {
      if (examined++ == kSweepPageRows) {
        page.next = at.key;
        kept.emplace_back(range).part.interval.begin = at.key;
        return false;
      }
      const auto expires_ms = at.row.expires_ms;
      if (at.row.deleted || expires_ms == 0) return true;
      if (expires_ms <= now) page.rows.push_back({std::string(at.key), at.row.version, false, expires_ms});
      if (first_row == 0 || examined - first_row >= kRowsPerRange) {
        first_row = examined;
        kept.push_back({{range.part.extent, {std::string(at.key), ""}}, ExpiryRanges::kNever});
      }
      auto& last = kept.back();
      last.part.interval.end.assign(at.key).push_back('\0');
      last.due_ms = std::min(last.due_ms, expires_ms <= now ? expires_ms + kRecheckMs : expires_ms);
      last.rows = examined - first_row + 1;
      return true;
    });
  }
};

std::map<model::PartitionId, base::WallMs> ExpiryFinder::next_expiries() const {
  std::map<model::PartitionId, base::WallMs> found;
  if (catalog_.expiries().bytes() == 0) return found;
  for (const auto& [partition, log] : catalog_.live()) {
    auto due_ms = ExpiryRanges::kNever;
    for (const auto& part : log->row().parts) due_ms = std::min(due_ms, catalog_.expiries().next_due(part));
    if (due_ms != ExpiryRanges::kNever) found[partition] = due_ms;
  }
  return found;
}

void ExpiryFinder::find(const model::PartitionId& partition, std::string from, base::WallMs now, Engine::Swept done) {
  const auto search = std::make_shared<Search>();
  search->partition = partition;
  search->keys.begin = std::move(from);
  search->now = now;
  search->done = std::move(done);
  readers_.read_async([this, search] {
    if (const auto started = start(search); !started)
      env_.executor.defer(env_.lifetime.guard([search, started] { search->done(base::fail(started.error())); }));
  });
}

// The ranges and the snapshot are taken together, so the snapshot has every record that the ranges stand for.
base::Status ExpiryFinder::start(const std::shared_ptr<Search>& search) {
  TRY_ASSIGN(const Log* log, catalog_.readable(search->partition));
  search->index = catalog_.index();
  TRY_ASSIGN(search->reader, readers_.pooled_reader());
  search->keys.end = log->row().interval.end;
  auto parts = log->row().parts;
  for (auto& part : parts) part.interval = part.interval.intersect(search->keys);
  search->due = catalog_.expiries().take_due(parts, search->now, kSweepPageRows);
  env_.executor.run(
      Lane::read, [search] { search->read_all(); }, env_.lifetime.guard([this, search] { finish(*search); }));
  return base::ok();
}

void ExpiryFinder::finish(Search& search) {
  for (auto& range : search.kept)
    if (catalog_.extents().contains(range.part.extent)) catalog_.expiries().add(std::move(range));
  readers_.give_back(std::move(search.reader));
  search.status ? search.done(std::move(search.page)) : search.done(base::fail(search.status.error()));
}

}  // namespace cantle::store
