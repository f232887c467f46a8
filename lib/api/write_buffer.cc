#include "lib/api/write_buffer.h"

#include <algorithm>
#include <iterator>

#include "lib/api/convert.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/scan_filter.h"
#include "lib/common/model/series.h"

namespace cantle::api {

namespace {

// What `write` will make of a record. Only the server can assign its version and expiry time.
base::Result<std::optional<Record>> preview_write(const std::optional<Record>& before, const TxnOp& write) {
  if (write.kind == TxnOp::Kind::remove) return std::optional<Record>();
  Record after{write.key, write.value, {}, {}};
  if (write.kind == TxnOp::Kind::append && before) after.value.insert(0, before->value);
  if (write.kind == TxnOp::Kind::increment) {
    const auto old = before ? model::parse_number(before->value) : int64_t{0};
    int64_t sum = 0;
    if (!old || __builtin_add_overflow(*old, write.by, &sum))
      return base::fail(base::Code::invalid, "cannot increment " + write.key.name + " in table " + write.table +
                                                 ": the value or the sum is not a signed 64-bit number");
    after.value = std::to_string(sum);
  }
  return std::optional(std::move(after));
}

bool replaces_value(const TxnOp& write) { return write.kind == TxnOp::Kind::put || write.kind == TxnOp::Kind::remove; }

bool in_scan_bounds(const model::ScanRequest& request, const std::pair<std::string, std::string>& name) {
  return name.first == request.table && name.second >= request.begin &&
         (request.end.empty() || name.second < request.end);
}

}  // namespace

void WriteBuffer::add(const std::string& key, TxnOp write) {
  auto& writes = writes_[{write.table, key}];
  if (replaces_value(write) && !write.keep_ttl) writes.clear();
  writes.push_back(std::move(write));
}

void WriteBuffer::take(std::vector<TxnOp>& ops) {
  for (auto& [name, writes] : std::exchange(writes_, {})) std::ranges::move(writes, std::back_inserter(ops));
}

bool WriteBuffer::replaces(const std::string& table, const std::string& key) const {
  return changes(table, key) && std::ranges::any_of(writes_.at({table, key}), replaces_value);
}

base::Result<std::optional<Record>> WriteBuffer::apply(const std::string& table, const std::string& key,
                                                       std::optional<Record> record) const {
  if (!changes(table, key)) return record;
  for (const auto& write : writes_.at({table, key})) {
    TRY_ASSIGN(record, preview_write(record, write));
  }
  return record;
}

uint32_t WriteBuffer::read_limit(const model::ScanRequest& request) const {
  const auto deletes = std::ranges::count_if(writes_, [&](const auto& entry) {
    return in_scan_bounds(request, entry.first) && entry.second.back().kind == TxnOp::Kind::remove;
  });
  return request.limit == 0 ? 0 : static_cast<uint32_t>(std::min<int64_t>(request.limit + deletes, UINT32_MAX));
}

base::Result<Page> WriteBuffer::apply(const model::Metadata& map, const model::ScanRequest& request,
                                      model::ScanReply stored) const {
  const auto& mapping = model::key_mapping(map);
  TRY_ASSIGN(auto start, model::scan_start(mapping, request));
  TRY_ASSIGN(const auto box, model::enter_box(map, request, start));
  const auto rest = request.reverse ? model::Interval{"", start.bound} : model::Interval{start.bound, ""};

  const auto in_order = [&](const std::string& a, const std::string& b) { return request.reverse ? b < a : a < b; };
  std::map<std::string, std::optional<Record>, decltype(in_order)> rows(in_order);  // by routing key
  for (auto& record : stored.records) {
    const auto key = model::split_point_key(model::dimensions(map.keyspace), record.key);
    rows[mapping.routing_key(record.key)] = make_record({std::string(key.name), key.point}, std::move(record.value),
                                                        record.version, record.expires_ms.value_or(0));
  }
  for (const auto& [name, writes] : writes_)
    if (const auto at = mapping.routing_key(name.second);
        in_scan_bounds(request, name) && rest.contains(at) && (!box || box->contains(at)))
      rows.try_emplace(at);

  Page page;
  size_t left = rows.size();
  for (auto& [at, record] : rows) {
    --left;
    const std::string key(mapping.user_key(at));
    if (request.keys_only && changes(request.table, key)) {
      const auto& last = writes_.at({request.table, key}).back();
      record = last.kind == TxnOp::Kind::remove ? std::nullopt : std::optional(Record{last.key, {}, {}, {}});
    } else {
      TRY_ASSIGN(record, apply(request.table, key, std::move(record)));
    }
    if (!record) continue;
    page.records.push_back(std::move(*record));
    if (page.records.size() != request.limit) continue;
    if (left > 0 || !stored.cursor.empty()) page.cursor = model::cursor_after(mapping, request, key);
    break;
  }
  return page;
}

}  // namespace cantle::api
