#include "lib/client/scan/table_snapshot.h"

#include <utility>

#include "lib/client/refusals.h"
#include "lib/client/reserved_access.h"
#include "lib/client/transport/connections.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/map/redis_guard.h"
#include "lib/common/model/space/point.h"

namespace cantle::client {

namespace {

class LeadingGets : public std::enable_shared_from_this<LeadingGets> {
 public:
  LeadingGets(GetOne get, std::vector<std::string> keys, size_t bytes_max, Done<Values> done)
      : get_(std::move(get)), keys_(std::move(keys)), bytes_max_(bytes_max), done_(std::move(done)) {}

  // Few requests are in flight unless the values have proved small, because each can return 1 MiB.
  void send_more() {
    const size_t window = large_ || received_ < kFewInFlight ? kFewInFlight : kManyInFlight;
    while (values_.size() < keys_.size() && values_.size() - received_ < window && bytes_ < bytes_max_) {
      const size_t index = values_.size();
      values_.emplace_back();
      get_(keys_[index], large_, std::bind_front(&LeadingGets::receive, shared_from_this(), index));
    }
    if (received_ == values_.size()) std::exchange(done_, nullptr)(std::move(values_));
  }

 private:
  static constexpr size_t kFewInFlight = 8, kManyInFlight = 64, kLargeValueBytes = size_t{32} << 10;

  void receive(size_t index, base::Result<model::GetReply> reply) {
    if (!done_) return;
    if (!reply && reply.error().code != base::Code::not_found)
      return std::exchange(done_, nullptr)(base::fail(std::move(reply).error()));
    if (reply) {
      bytes_ += reply->value.size();
      large_ = large_ || reply->value.size() >= kLargeValueBytes;
      values_[index] = std::move(*reply);
    }
    ++received_;
    send_more();
  }

  const GetOne get_;
  const std::vector<std::string> keys_;
  const size_t bytes_max_;
  Done<Values> done_;  // null once it has been called
  Values values_;      // one for each request sent
  size_t received_ = 0, bytes_ = 0;
  bool large_ = false;
};

}  // namespace

void get_leading(GetOne get, std::vector<std::string> keys, size_t bytes_max, Done<Values> done) {
  std::make_shared<LeadingGets>(std::move(get), std::move(keys), bytes_max, std::move(done))->send_more();
}

void TableSnapshot::open(Client& client, const std::string& table, base::Duration timeout,
                         const Done<TableSnapshotPtr>& done) {
  const ReadDeadline deadline(client, timeout);
  with_table_map(client, table, deadline, [&client, deadline, done](const base::Result<MapPtr>& map) {
    if (!map) return done(base::fail(map.error()));
    HeldSnapshots::take(client, *map, {}, deadline, [&client, done](const base::Result<HeldSnapshots::Ptr>& held) {
      if (!held) return done(base::fail(held.error()));
      done(std::make_shared<TableSnapshot>(client, *held));
    });
  });
}

TableSnapshot::TableSnapshot(Client& client, HeldSnapshots::Ptr held)
    : client_(client), held_(std::move(held)), pages_(held_->source(0)) {}

void TableSnapshot::get(std::vector<std::string> keys, size_t bytes_max, base::Duration timeout, Done<Values> done) {
  const auto one = [self = shared_from_this(), timeout](const std::string& key, bool,
                                                        const Done<model::GetReply>& then) {
    self->get_one(key, false, timeout, then);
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
void TableSnapshot::get_one(const std::string& key, bool keys_only, base::Duration timeout,
                            const Done<model::GetReply>& done) {
  const auto& map = *held_->set().map;
  if (const auto valid = model::check_point_key(model::dimensions(map.keyspace), key); !valid)
    return client_.defer([done, error = valid.error()] { done(base::fail(error)); });
  const auto& connections = client_.connections();
  const bool guarded =
      connections.guards_redis_values() && !connections.allows_stored_reads() && model::is_redis_table(map);
  model::ScanCursor cursor;
  cursor.bound = model::key_mapping(map).routing_key(key);
  model::ScanRequest request;
  request.cursor = model::encode_cursor(cursor);
  request.limit = 1;
  request.keys_only = keys_only;
  const ReservedAccess access(client_);  // a get can read a reserved key
  scan(std::move(request), timeout,
       [self = shared_from_this(), key, keys_only, guarded, timeout, done](base::Result<model::ScanReply> page) {
         if (!page && !keys_only && is_encoded_scan_error(page.error())) return self->get_one(key, true, timeout, done);
         if (!page) return done(base::fail(std::move(page).error()));
         if (page->records.empty() || page->records.front().key != key)
           return done(base::fail(base::Code::not_found, "no such key"));
         auto& record = page->records.front();
         if (keys_only || (guarded && model::is_redis_encoded(record.value)))
           return done(base::fail(with_refused_key(model::redis_encoded_error(), key)));
         done(model::GetReply{std::move(record.value), record.version, {}, {}, record.expires_ms});
       });
}

}  // namespace cantle::client
