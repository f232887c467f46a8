#include "lib/common/model/scan_filter.h"

namespace cantle::model {

ScanFilter::ScanFilter(const KeyMapping& mapping, ScanRequest& request) {
  if (mapping.is_identity()) return;
  mapping_ = &mapping;
  keys_ = {request.begin, request.end};
  reverse_ = request.reverse;
  room_ = request.limit == 0 ? kScanRecordsMax : request.limit;
  auto read = mapping.scan_interval(keys_);
  request.begin = std::move(read.begin);
  request.end = std::move(read.end);
  if (keys_ != Interval{}) request.limit = std::max(room_, kFilteredReadMin);
}

std::optional<std::string_view> ScanFilter::accept(std::string_view routing_key) {
  if (mapping_ == nullptr) return routing_key;
  const auto key = mapping_->user_key(routing_key);
  if (resume_ || !keys_.contains(key)) return std::nullopt;
  if (room_ == 0) {
    // The bound of a reverse cursor is exclusive.
    resume_ = std::string(routing_key).append(reverse_ ? 1 : 0, '\0');
    return std::nullopt;
  }
  room_--;
  return key;
}

base::Status check_scan_order(const KeyMapping& mapping, const ScanRequest& request) {
  if (!request.reverse || mapping.is_identity()) return base::ok();
  return base::fail(base::Code::invalid, "cannot scan table " + request.table +
                                             " in reverse: a hash table has no key order; scan forward and sort the "
                                             "records, or use a table with keyspace range");
}

base::Result<ScanStart> scan_start(const KeyMapping& mapping, ScanRequest request) {
  TRY(check_scan_order(mapping, request));
  const ScanFilter rewrite(mapping, request);
  return scan_start(request);
}

base::Result<std::shared_ptr<const Box>> enter_box(const Metadata& map, const ScanRequest& request, ScanStart& start) {
  if (!request.box) return nullptr;
  TRY_ASSIGN(auto box, Box::parse(dimensions(map.keyspace), *request.box));
  auto rest = start.below ? Interval{"", start.bound} : Interval{start.bound, ""};
  if (box.skip_gap(rest, start.below)) start.bound = start.below ? rest.end : rest.begin;
  return std::make_shared<const Box>(std::move(box));
}

std::string cursor_after(const KeyMapping& mapping, const ScanRequest& request, std::string_view key) {
  const auto read = mapping.scan_interval({request.begin, request.end});
  auto bound = mapping.routing_key(key);
  if (!request.reverse)
    bound = std::max(bound + '\0', read.begin);
  else if (!read.end.empty())
    bound = std::min(bound, read.end);
  return encode_cursor({request.reverse, std::move(bound), {}});
}

}  // namespace cantle::model
