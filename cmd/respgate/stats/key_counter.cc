#include "cmd/respgate/stats/key_counter.h"

#include <algorithm>
#include <utility>

#include "cmd/respgate/server/access.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/map/hash_slots.h"

namespace cantle::respgate {

namespace {

constexpr uint32_t kCountPageRecords = 5000;
constexpr size_t kCountPageCost = 50;       // a request costs as much as this many records
constexpr size_t kCountCostMax = 25'000;    // of one scan
constexpr size_t kCountCostUnpaced = 5000;  // a cheaper scan is repeated for every INFO
constexpr base::Duration kPausePerCountedRecord = std::chrono::microseconds(100);

uint32_t leading_hash(std::string routing_key) { return base::get_u32_be(routing_key.append(4, '\0').data()); }

}  // namespace

void KeyCounter::refresh(const Table& table, const std::function<void()>& done) {
  const auto now = table.client().loop().now();
  if (now < next_scan_) return done();
  waiting_.push_back(done);
  if (waiting_.size() > 1) return;
  goal_ = sample_.position() + KeySample::kLap;
  cost_ = 0;
  deadline_ = now + report_timeout(table);
  read_page(table);
}

void KeyCounter::read_page(const Table& table) {
  model::ScanCursor cursor;
  base::put_u32_be(cursor.bound, static_cast<uint32_t>(sample_.position()));
  model::ScanRequest request;
  request.table = table.name();
  request.cursor = model::encode_cursor(cursor);
  request.limit = kCountPageRecords;
  request.keys_only = true;
  request.level = model::Level::linearizable;
  const auto on_page = [this, table](const base::Result<model::ScanReply>& page) {
    const auto now = table.client().loop().now();
    if (page && add_page(table, *page) && sample_.position() < goal_ && cost_ < kCountCostMax && now < deadline_)
      return read_page(table);
    if (cost_ > kCountCostUnpaced) next_scan_ = now + kPausePerCountedRecord * static_cast<int64_t>(cost_);
    for (const auto& done : std::exchange(waiting_, {})) done();
  };
  table.client().scan(std::move(request), deadline_ - table.client().loop().now(), lifetime_.guard(on_page));
}

// The keys with the cursor's own hash are left to the next page.
base::Status KeyCounter::add_page(const Table& table, const model::ScanReply& page) {
  uint64_t next = KeySample::kLap;
  if (!page.cursor.empty()) {
    TRY_ASSIGN(const auto cursor, model::decode_cursor(page.cursor));
    next = std::max<uint64_t>(leading_hash(cursor.bound), sample_.position() % KeySample::kLap + 1);
  }
  const auto& mapping = model::key_mapping(*table.client().map_in_hand(table.name()));
  for (const auto& record : page.records) {
    const auto hash = leading_hash(mapping.boundary(record.key));
    const auto db = database_of(record.key);
    if (db && hash < next) sample_.add(hash, *db, record.expires_ms.value_or(0), model::has_slots(mapping));
  }
  sample_.advance(next);
  cost_ += kCountPageCost + page.records.size();
  return base::ok();
}

}  // namespace cantle::respgate
