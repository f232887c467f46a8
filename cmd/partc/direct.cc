#include "cmd/partc/direct.h"

#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/client/refusals.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/map/redis_guard.h"
#include "lib/common/model/reserved_keys.h"
#include "lib/common/model/scan_filter.h"
#include "lib/store/index/direct_reader.h"
#include "lib/store/journal/unapplied.h"

namespace cantle::partc {

using base::Code;

Direct::Direct() = default;
Direct::~Direct() = default;

base::Result<std::unique_ptr<Direct>> Direct::open(Tool& tool, const std::string& table, const std::string& data_dir,
                                                   const Options& options) {
  TRY_ASSIGN(const auto map, tool.map(table, std::chrono::seconds(10)));
  std::unique_ptr<Direct> direct(new Direct());
  direct->map_ = map;
  direct->options_ = options;
  direct->table_ = map->table;
  direct->guarded_ = tool.guards_redis_values && model::is_redis_table(*map);
  direct->hides_reserved_ = tool.hides_reserved;
  direct->mapping_ = &model::key_mapping(*map);
  TRY_ASSIGN(direct->reader_, store::DirectReader::open(data_dir));
  if (!options.index_only)
    TRY(store::require_applied(data_dir, "", [&](const store::Tenure& t) { return t.table == map->table; }));
  TRY(direct->refresh());
  return direct;
}

base::Status Direct::refresh() { return reader_->refresh(); }

namespace {

bool is_live(const store::Found& found) {
  return !found.deleted && (found.expires_ms == 0 || found.expires_ms > base::SystemClock().wall_ms());
}

std::unexpected<base::Error> not_here(const std::string& what) {
  return base::fail(Code::unavailable, "this directory does not hold " + what);
}

}  // namespace

// A server that was down while its replica was moved still has that replica, with records that may be long deleted.
base::Status Direct::check_current(const store::Tenure& replica) const {
  const auto& id = replica.id.assignment;
  if (!replica.whole && !options_.index_only)
    return base::fail(Code::unavailable, "this directory's replica of region " + to_string(replica.region) +
                                             " may lack records after damage; pass --index-only to read it as it is");
  if (options_.obsolete_ok || map_->replication != model::Replication::quorum || replica.region >= map_->next_region ||
      map_->partitions.by_assignment(id) != nullptr)
    return base::ok();
  const auto* ended = model::find_ended(*map_, replica.id.partition);
  if (ended != nullptr && std::ranges::count(ended->parent_assignments, id, &model::Assignment::id) != 0)
    return base::ok();
  return base::fail(Code::unavailable, "this directory's replica of region " + to_string(replica.region) +
                                           " is obsolete: it was moved, split or merged; to export its old records, "
                                           "run partc scan --direct with --level any");
}

base::Result<model::GetReply> Direct::get(const std::string& key) {
  TRY(model::check_point_key(model::dimensions(map_->keyspace), key));
  const auto routing_key = mapping_->routing_key(key);
  TRY_ASSIGN(const auto tenure, reader_->find(table_, routing_key));
  if (!tenure) return not_here("the partition of key " + base::escape(key));
  TRY(check_current(*tenure));
  TRY_ASSIGN(const auto found, reader_->get(tenure->id, routing_key));
  if (!found || !is_live(*found)) return base::fail(Code::not_found, "no such key: " + base::escape(key));
  if (guarded_ && model::is_redis_encoded(found->value))
    return base::fail(client::with_refused_key(model::redis_encoded_error(), key));
  model::GetReply reply;
  reply.value = found->value;
  reply.version = found->version;
  reply.expires_ms = model::expiry_field(found->expires_ms);
  return reply;
}

base::Result<bool> Direct::peek(const std::string& key) {
  const auto routing_key = mapping_->routing_key(key);
  TRY_ASSIGN(const auto tenure, reader_->find(table_, routing_key));
  if (!tenure) return not_here("the partition of key " + base::escape(key));
  TRY(check_current(*tenure));
  TRY_ASSIGN(const auto found, reader_->get(tenure->id, routing_key));
  return found && is_live(*found);
}

base::Result<model::ScanReply> Direct::scan(model::ScanRequest request) {
  TRY(model::check_scan_order(*mapping_, request));
  model::ScanFilter filter(*mapping_, request);
  TRY(reader_->refresh());
  TRY_ASSIGN(auto start, model::scan_start(request));
  TRY_ASSIGN(const auto box, model::enter_box(*map_, request, start));
  auto rest = start.below ? model::Interval{request.begin, start.bound} : model::Interval{start.bound, request.end};
  if (box && !box->skip_gap(rest, start.below)) return model::ScanReply{};
  TRY_ASSIGN(const auto tenures, reader_->tenures());
  const store::Tenure* here = nullptr;
  for (const auto& t : tenures) {
    if (!(t.table == table_) || t.state != store::TenureState::live) continue;
    const bool below = (start.bound.empty() || t.interval.begin < start.bound) &&
                       (t.interval.end.empty() || (!start.bound.empty() && start.bound <= t.interval.end));
    if (start.below ? below : t.interval.contains(start.bound)) here = &t;
  }
  if (!here) return not_here("the partition at key " + base::escape(start.bound));
  TRY(check_current(*here));

  store::ScanRange range;
  range.box = box;
  range.reverse = request.reverse;
  range.from = request.reverse ? request.begin : start.bound;
  range.to = request.reverse ? start.bound : request.end;
  range.records_max = request.limit ? request.limit : model::kScanRecordsMax;
  range.bytes_max = request.bytes ? request.bytes : model::kScanBytesMax;
  model::ScanReply reply;
  TRY_ASSIGN(const auto end, reader_->scan(here->id, range, [&](std::string_view key, const store::Found& found) {
    if (!is_live(found)) return true;
    const auto user_key = filter.accept(key);
    if (!user_key || (hides_reserved_ && model::is_reserved_key(*user_key))) return true;
    reply.records.push_back({.key = std::string(*user_key),
                             .value = request.keys_only ? std::string() : std::string(found.value),
                             .version = found.version,
                             .expires_ms = model::expiry_field(found.expires_ms)});
    return true;
  }));
  for (const auto& record : reply.records)
    if (guarded_ && model::is_redis_encoded_string(record.value)) return base::fail(model::redis_scan_error(record.key));
  reply.lsn = end.at;
  reply.examined = end.examined;
  model::ScanCursor next{.reverse = request.reverse, .bound = {}, .lsn = end.at};
  if (end.more || filter.resume()) {
    next.bound = filter.resume().value_or(end.resume);
    reply.cursor = model::encode_cursor(next);
  } else if (!request.reverse) {
    next.bound = here->interval.end;
    if (!next.bound.empty() && (request.end.empty() || next.bound < request.end))
      reply.cursor = model::encode_cursor(next);
  } else {
    next.bound = here->interval.begin;
    if (next.bound > request.begin) reply.cursor = model::encode_cursor(next);
  }
  return reply;
}

}  // namespace cantle::partc
