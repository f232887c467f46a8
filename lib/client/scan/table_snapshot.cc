#include "lib/client/scan/table_snapshot.h"

#include <utility>

#include "lib/client/refusals.h"
#include "lib/client/reserved_access.h"
#include "lib/client/transport/connections.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/map/redis_guard.h"
#include "lib/common/model/space/point.h"

namespace cantle::client {

void TableSnapshot::open(Client& client, const std::string& table, base::Duration timeout,
                         const Done<TableSnapshotPtr>& done) {
  io::spawn(take(client, table, timeout), done);
}

io::Task<TableSnapshotPtr> TableSnapshot::take(Client& client, std::string table, base::Duration timeout) {
  const ReadDeadline deadline(client, timeout);
  CO_TRY_ASSIGN(const auto map, co_await table_map(client, table, deadline));
  CO_TRY_ASSIGN(auto held, co_await HeldSnapshots::take(client, map, model::Interval(), deadline));
  co_return std::make_shared<TableSnapshot>(client, std::move(held));
}

TableSnapshot::TableSnapshot(Client& client, HeldSnapshots::Ptr held)
    : client_(client), held_(std::move(held)), pages_(held_->source(0)) {}

void TableSnapshot::get(std::vector<std::string> keys, size_t bytes_max, base::Duration timeout, Done<Values> done) {
  // `then` owns this function, and so keeps the snapshot alive for its task.
  const auto one = [self = shared_from_this(), timeout](const std::string& key, bool, Done<model::GetReply> then) {
    io::spawn(self->get_one(key, timeout), std::move(then));
  };
  get_leading(one, std::move(keys), bytes_max, std::move(done));
}

void TableSnapshot::scan(model::ScanRequest request, base::Duration timeout, Done<model::ScanReply> done) const {
  request.table = held_->set().map->name;
  request.level = model::Level::linearizable;
  pages_.source(std::move(request), timeout, std::move(done));
}

// A snapshot serves only scans, so this reads the first record from the key's position. If the server refuses that
// record as an encoded Redis string, a second request with `keys_only` shows whether it is this key's.
io::Task<model::GetReply> TableSnapshot::get_one(std::string key, base::Duration timeout) {
  const auto& map = *held_->set().map;
  if (const auto valid = model::check_point_key(model::dimensions(map.keyspace), key); !valid) {
    co_await return_to_loop(client_);
    co_return base::fail(valid.error());
  }
  const auto& connections = client_.connections();
  const bool guarded =
      connections.guards_redis_values() && !connections.allows_stored_reads() && model::is_redis_table(map);
  model::ScanCursor cursor;
  cursor.bound = model::key_mapping(map).routing_key(key);
  model::ScanRequest request;
  request.cursor = model::encode_cursor(cursor);
  request.limit = 1;
  const auto read = [&](const auto& done) {
    const ReservedAccess access(client_);  // a get can read a reserved key
    scan(request, timeout, done);
  };
  auto page = co_await io::await_result<model::ScanReply>(read);
  request.keys_only = !page && is_encoded_scan_error(page.error());
  if (request.keys_only) page = co_await io::await_result<model::ScanReply>(read);
  if (!page) co_return base::fail(std::move(page).error());
  if (page->records.empty() || page->records.front().key != key)
    co_return base::fail(base::Code::not_found, "no such key");
  auto& record = page->records.front();
  if (request.keys_only || (guarded && model::is_redis_encoded(record.value)))
    co_return base::fail(with_refused_key(model::redis_encoded_error(), key));
  co_return model::GetReply{std::move(record.value), record.version, {}, {}, record.expires_ms};
}

}  // namespace cantle::client
