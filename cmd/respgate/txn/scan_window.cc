#include "cmd/respgate/txn/scan_window.h"

#include <algorithm>

#include "cmd/respgate/txn/workspace.h"
#include "lib/common/model/map/buckets.h"

namespace cantle::respgate {

namespace {
constexpr size_t kAtomicScanRecordsMax = 5'000'000, kLargeScanRecords = 100'000;
constexpr uint32_t kWindowGrowth = 4, kPrefetchedPageRecords = 1000;
}  // namespace

model::ScanReply ScanWindow::read(Workspace& run, const model::ScanRequest& request) {
  auto cursor = run.require(model::decode_cursor(request.cursor));
  const bool same_scan = request_.limit != 0 && request.begin == request_.begin && request.end == request_.end &&
                         request.keys_only == request_.keys_only;
  if (!same_scan || cursor.bound < begin_ || (!end_.empty() && cursor.bound >= end_))
    fill(run, request, cursor.bound, same_scan && cursor.bound >= begin_.substr(0, model::kKeyHashBytes));
  const auto first = std::ranges::lower_bound(positions_, cursor.bound) - positions_.begin();
  const auto last = std::min<ptrdiff_t>(first + request.limit, std::ssize(positions_));
  model::ScanReply part;
  part.records.assign(page_.records.begin() + first, page_.records.begin() + last);
  part.cursor = page_.cursor;
  if (last == std::ssize(positions_)) return part;
  cursor.bound = positions_[last];
  part.cursor = model::encode_cursor(cursor);
  return part;
}

void ScanWindow::fill(Workspace& run, const model::ScanRequest& request, const std::string& from, bool continues) {
  const auto limit = continues ? std::min(request_.limit * kWindowGrowth, model::kScanRecordsMax) : 0;
  request_ = request;
  request_.limit = std::max(request.limit, limit);
  page_ = run.require(run.reads.scan(request_));
  begin_ = from;
  end_ = page_.cursor.empty() ? "" : run.require(model::decode_cursor(page_.cursor)).bound;
  positions_.clear();
  for (const auto& record : page_.records) positions_.push_back(run.store.mapping().routing_key(record.key));
  new_page_ = request_.limit >= kPrefetchedPageRecords;
  fetched_ += page_.records.size();
  if (fetched_ > kLargeScanRecords) run.note_large_scan();
  if (fetched_ > kAtomicScanRecordsMax)
    run.refuse("a transaction can scan at most 5000000 records; use SCAN outside MULTI and scripts");
}

const std::map<std::string, const std::string*>& ScanWindow::written(const Workspace& run) {
  for (size_t i = written_.size(); i < run.written_keys.size(); ++i)
    written_.emplace(run.store.mapping().routing_key(*run.written_keys[i]), run.written_keys[i]);
  return written_;
}

}  // namespace cantle::respgate
