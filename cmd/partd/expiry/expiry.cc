#include "cmd/partd/expiry/expiry.h"

#include <algorithm>

#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/push/logic/hlc.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/wire/block.h"

namespace cantle::partd {

using base::Code;

constexpr uint16_t kExpiriesPerWrite = 4096;
static_assert(proto::expiry::ExpiryFloor::kLeadMaxMs == 2 * proto::kSkewMaxMs);

base::WallMs Expiry::now() {
  const auto time = push_.safe_time();
  return floor_.is_after(time) ? std::max(time, floor()) : time;
}

// An unconfirmed wall clock expires nothing by itself, but is good enough to judge another server's time.
base::WallMs Expiry::clock_time() const {
  const proto::health::Now local{loop_.now(), loop_.wall_ms()};
  return clock_.time(local).value_or(local.wall);
}

// Followers do this too, because one with a slower clock may become the leader.
void Expiry::follow_quorum_expiries(store::Engine& engine) {
  engine.on_quorum_expiry(lifetime_.guard([this](base::WallMs expires_ms) { raise_floor(expires_ms); }));
}

void Expiry::remove(const std::string& table, model::Level level, const Rows& rows, Done done) {
  // The write path answers while it performs effects, and cannot be entered again from there.
  auto responder = rpc::Responder::local(lifetime_.guard([this, done = std::move(done)](const base::Status& status) {
    loop_.defer(lifetime_.guard([done, status] { done(status); }));
  }));
  const auto map = tables_.installed(table);
  if (!map) return responder.fail({Code::no_such_table, "no table '" + table + "'"});
  const bool quorum = map->replication == model::Replication::quorum;

  std::string records;
  model::Version newest;
  const uint64_t grace_ms = model::number_option(*map, "tombstone_grace") * 1000;
  for (const auto& row : rows) {
    // Other replicas may have collected this tombstone, and reads must not keep writing it back.
    if (row.deleted && grace_ms != 0 && row.expires_ms.value_or(0) + grace_ms <= now()) continue;
    wire::append_record(records, {model::Op::del, row.key, {}, row.version, 0, 0, 0, row.expires_ms.value_or(0)});
    newest = std::max(newest, row.version);
  }
  if (records.empty()) return responder.ok();
  const auto params = wire::encode_expire(table, records);
  auto request = wire::decode_expire(params);
  if (!request) return responder.fail(request.error());
  if (quorum) return quorum_.write(*request, "expire", std::move(responder));
  request->version = model::expiry_version(newest);  // as for a retry, the server assigns none
  push_.write(*request, "expire", level, std::move(responder));
}

void Expiry::confirm(const std::string& table, model::Level level, const Rows& rows, Done done) {
  // A page that was merged from several replicas can have more rows than fit in one write.
  if (rows.size() > kExpiriesPerWrite) {
    const auto middle = rows.begin() + kExpiriesPerWrite;
    return confirm(table, level, {rows.begin(), middle},
                   [this, table, level, rest = Rows(middle, rows.end()), done = std::move(done)](
                       const base::Status& status) { status ? confirm(table, level, rest, done) : done(status); });
  }
  remove(table, level, rows, [done = std::move(done)](const base::Status& status) {
    if (status) return done(status);
    const auto& error = status.error();
    // A full disk must not stop reads, so they rely on the clock alone until there is space.
    if (error.code == Code::no_space || (error.code == Code::read_only && error.detail != "draining"))
      return done(base::ok());
    if (error.code == Code::conflict || error.code == Code::not_leader || error.code == Code::overloaded)
      return done(status);
    done(base::fail(Code::unavailable, "cannot delete expired records (" + error.text + "); retry"));
  });
}

// Several servers and requests can delete the same record at once, so only the tombstone's first arrival counts.
void Expiry::count_push_expiries(store::Engine& engine, const model::ServerId& self) {
  const auto count = [this, &engine, self](const model::TableUuid& table, const model::PartitionId& partition,
                                           const store::Offer& tombstone) {
    const auto map = tables_.by_uuid(table);
    const auto* p = map && !map->dropped ? map->find(tombstone.key) : nullptr;
    if (p == nullptr) return;
    const auto first =
        std::ranges::find_if(p->assignments, [](const auto& a) { return model::answers_reads(a.state); });
    if (first == p->assignments.end() || first->server != self) return;
    if (const auto lacking = engine.readers().lacking(partition, {tombstone})) push_removed_ += lacking->size();
  };
  engine.on_push_expiry(lifetime_.guard(count));
}

}  // namespace cantle::partd
