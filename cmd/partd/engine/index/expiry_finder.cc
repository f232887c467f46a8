#include "cmd/partd/engine/index/expiry_finder.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/index/expiry_indexer.h"
#include "cmd/partd/engine/index/memtable.h"
#include "cmd/partd/engine/index/readers.h"
#include "lib/common/base/bytes.h"
#include "lib/common/model/expiry.h"
#include "lib/store/index/content.h"

namespace cantle::store {
namespace {

// SweepPage::next. The key selects the part, and a time of 0 means its start.
std::string encode_expiry_position(const ExpiryEntry& at) {
  std::string out;
  base::put_u64_be(out, at.expires_ms);
  return out + at.key;
}

ExpiryEntry decode_expiry_position(const std::string& text) {
  if (text.size() < sizeof(base::WallMs)) return {};
  return {base::get_u64_be(text.data()), text.substr(sizeof(base::WallMs))};
}

}  // namespace

struct ExpiryFinder::Search {
  model::PartitionId partition;
  ExpiryEntry from;
  base::WallMs now = 0;
  Sweeper::Swept done;
  Part part;                     // a page stays within one part
  std::shared_ptr<Index> index;  // outlives the reader
  std::shared_ptr<Reader> reader;
  std::vector<ExpiryEntry> due, stale;
  bool needs_tidy = false;
  base::Status status = base::ok();
  SweepPage page;

  base::Status read_entries(bool bound_is_exact) {
    TRY_ASSIGN(auto read, read_expiries(*reader, part, from, now, kSweepPageRows));
    needs_tidy = read.damaged || (bound_is_exact && read.entries.empty());
    if (read.next)
      page.next = encode_expiry_position({std::max<base::WallMs>(read.next->expires_ms, 1), read.next->key});
    due = std::move(read.entries);
    std::erase_if(due, [this](const ExpiryEntry& entry) { return entry.expires_ms > now; });
    return base::ok();
  }

  base::Status read_records() {
    RecordKey keys(part.extent);
    if (index->cold())
      for (const auto& entry : due) reader->prefetch(Db::records, keys.of(entry.key));
    for (auto& entry : due) {
      const auto row = read_row(*reader, keys, entry.key);
      if (!row && is_record_damage(row.error())) continue;  // the entry waits for the repair
      if (!row) return base::fail(row.error());
      if (*row && (*row)->live_expiry() == entry.expires_ms)
        page.rows.push_back({std::move(entry.key), (*row)->version, false, entry.expires_ms});
      else
        stale.push_back(std::move(entry));
    }
    return base::ok();
  }
};

std::map<model::PartitionId, base::WallMs> ExpiryFinder::next_expiries() const {
  std::map<model::PartitionId, base::WallMs> found;
  for (const auto& [partition, log] : catalog_.live()) {
    auto due_ms = kNoExpiry;
    for (const auto& part : log->row().parts) due_ms = std::min(due_ms, catalog_.expiries().next_due(part));
    if (due_ms != kNoExpiry) found[partition] = due_ms;
  }
  return found;
}

bool ExpiryFinder::may_have_expired(const model::PartitionId& partition, std::string_view key, base::WallMs now) const {
  const Log* log = catalog_.find_log(partition);
  if (log == nullptr) return false;
  const auto& parts = log->row().parts;
  const auto part = std::ranges::find_if(parts, [key](const Part& p) { return p.interval.contains(key); });
  if (part == parts.end()) return false;
  if (catalog_.expiries().next_due(part->extent, key) <= now) return true;
  // A search would sort the memtable's latest writes one at a time, so it is avoided when possible.
  if (memtable_.first_expiry() > now) return false;
  const Entry* entry = memtable_.overlay().find(part->extent, key).entry;
  return entry != nullptr && !entry->deleted && model::has_expired(entry->expires_ms(), now);
}

void ExpiryFinder::find(const model::PartitionId& partition, const std::string& from, base::WallMs now,
                        Sweeper::Swept done) {
  const auto search = std::make_shared<Search>();
  search->partition = partition;
  search->from = decode_expiry_position(from);
  search->now = now;
  search->done = std::move(done);
  readers_.read_async([this, search] {
    search->status = start(search);
    if (!search->reader) env_.executor.defer(env_.lifetime.guard([this, search] { finish(*search); }));
  });
}

// Takes no reader if nothing is due.
base::Status ExpiryFinder::start(const std::shared_ptr<Search>& search) {
  TRY_ASSIGN(const Log* log, catalog_.readable(search->partition));
  const auto& ranges = catalog_.expiries();
  const auto& parts = log->row().parts;
  auto& from = search->from;
  const auto is_due = [&](const Part& p) {
    return (p.interval.end.empty() || from.key < p.interval.end) && ranges.next_due(p) <= search->now;
  };
  const auto part = std::find_if(parts.begin(), parts.end(), is_due);
  if (part == parts.end()) return base::ok();
  if (const auto next = std::find_if(std::next(part), parts.end(), is_due); next != parts.end())
    search->page.next = encode_expiry_position({0, next->interval.begin});
  const auto due_ms = ranges.next_due(*part);
  const bool first_page = from.expires_ms == 0 || !part->interval.contains(from.key);
  if (first_page) from = {due_ms, part->interval.begin};
  const bool bound_is_exact = first_page && due_ms != 0 && !ranges.unindexed().contains(part->extent);
  search->part = *part;
  search->index = catalog_.index();
  TRY_ASSIGN(search->reader, readers_.pooled_reader());
  env_.executor.run(
      Lane::read, [search, bound_is_exact] { search->status = search->read_entries(bound_is_exact); },
      env_.lifetime.guard([this, search] { look_up(search); }));
  return base::ok();
}

void ExpiryFinder::look_up(const std::shared_ptr<Search>& search) {
  std::erase_if(search->due, [&](const ExpiryEntry& entry) {
    return memtable_.overlay().find(search->part.extent, entry.key).entry != nullptr;
  });
  if (search->due.empty()) return finish(*search);
  env_.executor.run(
      Lane::read, [search] { search->status = search->read_records(); },
      env_.lifetime.guard([this, search] { finish(*search); }));
}

void ExpiryFinder::finish(Search& search) {
  if (search.reader) {
    search.reader->reset();
    readers_.give_back(std::move(search.reader));
  }
  if (search.needs_tidy || !search.stale.empty()) indexer_.tidy(search.part, search.from, std::move(search.stale));
  search.status ? search.done(std::move(search.page)) : search.done(base::fail(search.status.error()));
}

}  // namespace cantle::store
