#include "cmd/partd/requests/scans.h"

#include "cmd/partd/engine/index/pins.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/index/reclaimer.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/quorum/logic/quorum_read.h"
#include "cmd/partd/requests/asking.h"
#include "cmd/partd/requests/principal.h"
#include "cmd/partd/requests/snapshot_count.h"
#include "lib/client/scan/logic/cursor_table.h"
#include "lib/common/model/default_levels.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/map/redis_guard.h"
#include "lib/common/model/read_stamp.h"
#include "lib/common/model/scan_filter.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/client_request.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/request_peek.h"

namespace cantle::partd {

using base::Code;

struct Scans::ScanPlan {
  model::ScanRequest request;
  std::string params;  // as received, to run the request again after a repair
  model::ScanStart start;
  model::ScanFilter filter;
  std::shared_ptr<const model::Box> box;
  model::TableUuid table;
  model::PartitionId log;
  model::Interval serve;  // the partition's, up to a stuck lock
  model::TxnSeq txnseq;
  store::ScanRange range;
  bool nothing = false;                      // the range lies outside
  std::function<base::Status()> may_answer;  // of a quorum table: asked again when it was read (S7)
  std::optional<uint64_t> lag_ms;            // of a quorum table, not its leader's
  // Of a consistent scan: the state it reads, its number, and the server whose it is.
  std::optional<store::Pin> pin;
  uint64_t kept = 0;
  model::ServerId server;
  std::string principal;
  bool opened = false;  // this page took the snapshot, so its reader does not know the number yet
  bool tombstones = false, quorum = false;
  bool guarded = false;          // refuse a page with an encoded Redis string
  base::WallMs as_of = 0;        // the time by which records expire
  proto::quorum::KeyRange keys;  // only its filter of user keys is set
  model::Epoch epoch;
  std::optional<model::Lsn> unlocked_at;
  uint32_t wanted = 0;  // records; with a filter, more may be read

  // Covers the keys up to the page's cursor. Empty if the client wants no stamp.
  std::string stamp(const model::ScanFilter& page, const store::ScanEnd& end) const {
    if (request.with_stamp != true) return "";
    model::Interval read{range.from, range.to};
    if (end.more || page.resume()) (request.reverse ? read.begin : read.end) = page.resume().value_or(end.resume);
    return model::encode_stamp(
        {log, epoch, end.at, model::ScannedRange{read, keys.user_keys, request.box.value_or("")}, as_of});
  }
  bool backup() const { return request.consistent && request.backup.value_or(false); }
  // The cursor to go on with; empty at the end.
  std::string cursor(bool more = false, const std::string& resume = {}) const {
    std::string bound;
    if (more)
      bound = resume;
    else if (!request.reverse && !serve.end.empty() && (request.end.empty() || serve.end < request.end))
      bound = serve.end;
    else if (request.reverse && request.begin < serve.begin)
      bound = serve.begin;
    if (bound.empty()) return "";
    if (box && !more) {
      auto rest = request.reverse ? model::Interval{request.begin, bound} : model::Interval{bound, request.end};
      if (!box->skip_gap(rest, request.reverse)) return "";
      bound = request.reverse ? rest.end : rest.begin;
    }
    const auto tag = client::table_tag(table);
    return more ? model::encode_cursor({request.reverse, bound, tag, kept, kept != 0 ? server : model::ServerId{}})
                : model::encode_cursor({request.reverse, bound, tag});
  }
  // The same after `page` has filtered what was read.
  std::string cursor(const model::ScanFilter& page, bool more, const std::string& resume) const {
    return cursor(more || page.resume(), page.resume().value_or(resume));
  }
};

namespace {

constexpr uint32_t kScanPageGrowth = 32;
constexpr size_t kCountExceptMax = 4;
constexpr size_t kScanReplyReserve = size_t{16} << 10;
constexpr uint32_t kLoopScanMax = 128;  // records; scans for more go to the read threads
// With more snapshots open, readers have to share those of marks.
constexpr size_t kUnsharedPinsMax = store::kPinsMax / 4;

base::Status check_scan(const model::ScanRequest& r) {
  const auto is_too_long = [](const auto& keys) {
    return std::max(keys.begin.size(), keys.end.size()) > model::kKeyMax + 1;
  };
  if (is_too_long(r))
    return base::fail(Code::too_large,
                      "scan bound is longer than the key limit of " + std::to_string(model::kKeyMax) + " bytes");
  if (r.count_except && (r.count_except->size() > kCountExceptMax || std::ranges::any_of(*r.count_except, is_too_long)))
    return base::fail(Code::too_large, "count_except takes at most " + std::to_string(kCountExceptMax) +
                                           " intervals, whose bounds are no longer than a key");
  if (r.level > model::Level::any) return base::fail(Code::invalid, "level must be 1 (one) to 6 (any)");
  return r.reservation ? proto::quorum::check_reservation(*r.reservation) : base::ok();
}

// Clients of 1.0.0 repeat a snapshot's page after CONFLICT, so that one needs another code.
base::Error table_was_replaced(const std::string& table, const model::ScanCursor& cursor) {
  return {cursor.kept != 0 ? Code::snapshot_too_old : Code::conflict,
          "table " + table + " was dropped and created again after the scan began; start the scan again"};
}

base::Status check_same_table(const model::ScanRequest& request, std::string_view params, const model::Metadata& map) {
  TRY(wire::check_table_field(params, map));
  if (request.cursor.empty()) return base::ok();
  TRY_ASSIGN(const auto cursor, model::decode_cursor(request.cursor));
  return client::belongs_to(cursor, map.table) ? base::ok() : base::fail(table_was_replaced(map.name, cursor));
}

base::Error no_states() {
  return {Code::invalid, "a consistent scan is for quorum tables: push replicas have no common snapshot"};
}

uint32_t limited(uint32_t asked, uint32_t most) { return asked == 0 ? most : std::min(asked, most); }

base::Duration timeout_of(const model::ScanRequest& r) {
  return std::chrono::milliseconds(r.deadline_ms == 0 ? model::kDeadlineDefaultMs
                                                      : std::min(r.deadline_ms, model::kDeadlineMaxMs));
}

base::Status check_redis_page(std::string_view page) {
  if (!page.contains(model::kRedisReservedPrefix)) return base::ok();
  TRY_ASSIGN(const auto reply, wire::decode<model::ScanReply>(page));
  for (const auto& record : reply.records)
    if (model::is_redis_encoded_string(record.value)) return base::fail(model::redis_scan_error(record.key));
  return base::ok();
}

size_t page_bytes(const model::PushScanReply& page) {
  size_t bytes = 0;
  for (const auto& entry : page.entries) bytes += sizeof entry + entry.key.size() + entry.value.size();
  return bytes;
}

}  // namespace

// Records are encoded straight from the store's views.
class Scans::ScanAnswer {
 public:
  explicit ScanAnswer(bool keys_only, model::ScanFilter filter = {}, base::WallMs as_of = 0, bool tombstones = false)
      : keys_only_(keys_only), filter_(std::move(filter)), as_of_(as_of), tombstones_(tombstones) {}
  const model::ScanFilter& filter() const { return filter_; }
  void report_examined(uint64_t records) { examined_ = records; }
  void report_whole(bool whole) { whole_ = whole; }
  Expiry::Rows& expired() { return expired_; }
  base::WallMs first_expiry() const { return first_expiry_; }  // of the records in the page
  void add(std::string_view routing_key, std::string_view value, model::Version version, base::WallMs expires_ms,
           bool deleted = false) {
    if (!deleted && model::has_expired(expires_ms, as_of_)) {
      expired_.push_back({std::string(routing_key), version, false, expires_ms});
      if (!tombstones_) return;
      deleted = true;
      value = {};
      version = model::expiry_version(version);
    }
    const bool expires = expires_ms != 0 && !deleted;
    const auto key = filter_.accept(routing_key);
    if (!key) return;
    if (expires) first_expiry_ = std::min(first_expiry_, expires_ms);
    if (count_ == 0) records_.reserve(kScanReplyReserve);
    wire::BufferedWriter w(records_);
    w.map((keys_only_ ? 2U : 3U) + (deleted || expires ? 1U : 0U));
    if (expires) {
      w.str("expires_ms");
      w.uint(expires_ms);
    }
    if (deleted) {
      w.str("deleted");
      w.boolean(true);
    }
    w.str("key");
    w.bin(*key);
    if (!keys_only_) {
      w.str("value");
      w.bin(value);
    }
    w.str("version");
    w.bin(version.view());
    w.flush();
    count_++;
  }
  std::string finish(std::string_view cursor, model::Lsn lsn, model::TxnSeq txnseq,
                     std::optional<uint64_t> lag_ms = std::nullopt, std::string_view stamp = {}) const {
    std::string out;
    out.reserve(records_.size() + cursor.size() + 64);
    wire::Writer w(out);
    w.map(4U + (lag_ms ? 1U : 0U) + (examined_ ? 1U : 0U) + (stamp.empty() ? 0U : 1U) + (whole_ ? 1U : 0U));
    if (whole_) {
      w.str("whole");
      w.boolean(true);
    }
    if (!stamp.empty()) {
      w.str("stamp");
      w.bin(stamp);
    }
    if (examined_) {
      w.str("examined");
      w.uint(*examined_);
    }
    if (lag_ms) {
      w.str("lag_ms");
      w.uint(*lag_ms);
    }
    w.str("records");
    w.array(count_);
    w.raw(records_);
    w.str("cursor");
    w.bin(cursor);
    w.str("lsn");
    w.uint(lsn.value);
    w.str("txnseq");
    w.uint(txnseq.value);
    return out;
  }

 private:
  bool keys_only_;
  model::ScanFilter filter_;
  base::WallMs as_of_, first_expiry_ = UINT64_MAX;
  bool tombstones_;
  Expiry::Rows expired_;
  std::string records_;
  size_t count_ = 0;
  std::optional<uint64_t> examined_;
  bool whole_ = false;
};

void Scans::add_handlers(rpc::Server& server) { server.handle(kRpc.scan, std::bind_front(&Scans::serve_scan, this)); }

void Scans::expire() {
  if (!kept_scans_.empty() && kept_scans_.expire(loop_.now(), engine_.status(), engine_.index_room()))
    engine_.reclaimer().compact();
}

void Scans::serve_scan(const rpc::Call& call, rpc::Responder responder) {
  if (!call.caller.principal) return scan(call.params, std::move(responder), false);
  scan(with_principal(call.params, original_principal(call)), std::move(responder), false);
}

void Scans::scan(std::string_view params, rpc::Responder responder, bool parked, base::WallMs as_of) {
  ScanPlan plan;
  plan.as_of = as_of != 0 ? as_of : expiry_.now();
  auto request = wire::decode<model::ScanRequest>(params);
  if (!request) return responder.fail(request.error());
  if (auto ok = check_scan(*request); !ok) return responder.fail(ok.error());
  const auto map = tables_.installed(request->table);
  if (map && !map->dropped)
    if (const auto same = check_same_table(*request, params, *map); !same) return responder.fail(same.error());
  if (map) plan.table = map->table;
  if (map) plan.keys.mapping = &model::key_mapping(*map);
  if (!plan.keys.mapping->is_identity()) plan.keys.user_keys = {request->begin, request->end};
  plan.wanted = limited(request->limit, model::kScanRecordsMax);
  plan.filter = model::ScanFilter(*plan.keys.mapping, *request);
  auto start = model::scan_start(*request);
  if (!start) return responder.fail(start.error());
  if (map && !map->dropped) {
    auto box = model::enter_box(*map, *request, *start);
    if (!box) return responder.fail(box.error());
    plan.box = std::move(*box);
  }
  count_++;
  const auto& r = plan.request = std::move(*request);
  plan.params = params;
  plan.start = std::move(*start);
  const auto deadline = timeout_of(r);
  const auto again = [&] { return [this, kept = std::string(params), responder] { scan(kept, responder, true); }; };
  if (r.level == model::Level::unspecified && map)
    plan.request.level = model::default_read_level(*map, model::Level::one);
  if ((r.with_stamp == true || r.reservation) && map && !map->dropped) {
    if (map->replication != model::Replication::quorum)
      return responder.fail({Code::invalid, "transactions require quorum tables; " + map->name + " is a push table"});
    if (!model::is_linearizable(r.level) || r.consistent)
      return responder.fail({Code::invalid, "a scan in a transaction needs level linearizable and takes no snapshot"});
  }
  if (map && !map->dropped && map->replication == model::Replication::quorum) {
    plan.quorum = true;
    plan.guarded = !r.keys_only && !r.backup.has_value() && model::is_redis_table(*map) && !wire::wants_stored(params);
    if (parked || r.txnseq <= map->txnseq) return scan_quorum(std::move(plan), params, std::move(responder));
    return parked_.park(r.table, r.txnseq, loop_.now() + deadline, params.size(), again(),
                        ParkedRequests::fail_late(responder));
  }
  if (r.consistent && map && !map->dropped) {
    if (!plan.backup() || r.level != model::Level::one) return responder.fail(no_states());
    plan.tombstones = true;
    if (const auto cursor = model::decode_cursor(r.cursor); cursor && cursor->kept != 0)
      return scan_kept(std::move(plan), *cursor, params, std::move(responder));
  }
  if (!model::is_push_level(r.level) && map && !map->dropped) return responder.fail(quorum_level(r.level));
  const auto where = machine_.where_scan(r.table, plan.start, r.txnseq, r.hop);
  if (where.kind == push::Where::Kind::forward)
    return peers_.forward(where.to, kRpc.scan, params, where.txnseq, deadline, std::move(responder));
  const bool ask_others = where.error.code == Code::catching_up && r.level != model::Level::one;
  if (where.kind == push::Where::Kind::refuse && where.error.code == Code::no_such_table && !parked)
    return parked_.park_unknown(r.table, loop_.now() + deadline, params.size(), again(),
                                parked_.fail_unknown(r.table, responder, where.error));
  if (where.kind == push::Where::Kind::refuse && !ask_others) return responder.fail(where.error);
  if (where.kind == push::Where::Kind::fetch) {
    if (parked) return responder.fail(where.error);
    return parked_.park(r.table, r.txnseq, loop_.now() + deadline, params.size(), again(),
                        [responder, error = where.error] { responder.fail(error); });
  }
  plan.log = where.log;
  plan.txnseq = where.txnseq;
  fit(plan, where.partition->interval);
  if (plan.nothing) return responder.ok(ScanAnswer(false).finish(plan.cursor(), {}, plan.txnseq));
  if (plan.backup()) return scan_anew(std::move(plan), std::move(responder));
  if (r.level == model::Level::one) return scan_one(plan, std::move(responder));
  scan_many(plan, where, std::move(responder));
}

// What of the range lies in the partition.
void Scans::fit(ScanPlan& plan, const model::Interval& interval) {
  const auto& r = plan.request;
  plan.serve = interval;
  const auto clipped =
      model::Interval{r.reverse ? r.begin : plan.start.bound, r.reverse ? plan.start.bound : r.end}.intersect(interval);
  plan.nothing = clipped.empty();
  plan.range = {.from = clipped.begin,
                .to = clipped.end,
                .reverse = r.reverse,
                .tombstones = plan.tombstones,
                .records_max = limited(r.limit, model::kScanRecordsMax),
                .bytes_max = limited(r.bytes, model::kScanBytesMax)};
  plan.range.box = plan.box;
}

void Scans::scan_quorum(ScanPlan plan, std::string_view params, rpc::Responder responder) {
  if (plan.request.consistent)
    if (const auto cursor = model::decode_cursor(plan.request.cursor); cursor && cursor->kept != 0)
      return scan_kept(std::move(plan), *cursor, params, std::move(responder));
  const auto request = plan.request;
  auto keys = plan.keys;
  keys.routing_keys = {request.reverse ? request.begin : plan.start.bound,
                       request.reverse ? plan.start.bound : request.end};
  keys.box = plan.box;
  quorum_.scan(
      request, keys, params, std::move(responder),
      [this, plan = std::move(plan)](const Quorum::ScanPlace& place, rpc::Responder to) mutable {
        plan.log = place.log;
        plan.txnseq = place.txnseq;
        plan.may_answer = place.may_answer;
        plan.lag_ms = place.lag_ms;
        plan.epoch = place.epoch;
        plan.unlocked_at = place.unlocked_at;
        fit(plan, place.interval);
        if (plan.nothing)
          return to.ok(ScanAnswer(false).finish(plan.cursor(), {}, plan.txnseq, std::nullopt, plan.stamp({}, {})));
        if (plan.request.with_stamp == true && plan.request.brief != true && !plan.keys.user_keys.empty())
          quorum_.requests().hooks.stamp_issued(plan.log);
        if (plan.request.consistent) return scan_anew(std::move(plan), std::move(to));
        scan_one(plan, std::move(to));
      });
}

// --- consistent scans: one state of the partition for all pages ------------------------------------------------------

// The first page of a partition: the state is that of now, with all that was visible when this was asked, and the lease
// must have held until it was taken.
void Scans::scan_anew(ScanPlan plan, rpc::Responder responder) {
  const auto log = plan.log;
  plan.principal = principal_field(plan.params);
  // Without roles, backups count as a principal of their own, so that other readers cannot block them.
  if (plan.principal.empty() && plan.backup()) plan.principal = "backup";
  if (const auto room = kept_scans_.make_room(
          plan.principal, [this] { return engine_.status(); }, loop_.now());
      !room)
    return responder.fail(room.error());
  engine_.pins().pin(
      log, lifetime_.guard([this, plan = std::move(plan), responder](base::Result<store::Pin> pin) mutable {
        if (!pin && pin.error().code == Code::not_found)  // divided, or set aside, since the map was looked at
          return responder.fail({Code::unavailable, "this server no longer serves the partition; retry"});
        if (!pin) return responder.fail(pin.error());
        if (plan.backup() && !pin->interval().contains(plan.serve))
          return responder.fail({Code::unavailable, "the partition is being split or merged; retry"});
        if (plan.may_answer)
          if (const auto may = plan.may_answer(); !may) return responder.fail(may.error());
        plan.may_answer = nullptr;
        plan.as_of = expiry_.now();
        // Its other scans may have started meanwhile.
        auto status = engine_.status();
        status.pins--;  // this one
        if (const auto room = kept_scans_.admit(plan.principal, status); !room) return responder.fail(room.error());
        plan.kept = kept_scans_.keep({*pin, plan.request.table, plan.table, plan.txnseq, plan.as_of, plan.principal},
                                     status, loop_.now());
        plan.opened = true;
        plan.pin = std::move(*pin);
        plan.server = peers_.self();
        // A division between the question and the state: what is not in this state any more is another partition's.
        fit(plan, plan.serve.intersect(plan.pin->interval()));
        scan_page(plan, responder);
      }));
}

// The pages behind it: by whoever has the state, leader or not. What stands in it was committed when it was taken.
void Scans::scan_kept(ScanPlan plan, const model::ScanCursor& cursor, std::string_view params,
                      rpc::Responder responder) {
  if (cursor.server != peers_.self()) {
    if (plan.request.hop && peers_.links().up(cursor.server))
      return peers_.forward(cursor.server, kRpc.scan, params, plan.request.txnseq, timeout_of(plan.request),
                            std::move(responder));
    return responder.fail(
        {Code::snapshot_too_old, "the scan's snapshot is on server " + cursor.server.name +
                                     (plan.request.hop ? ", which is unreachable; restart the scan" : "")});
  }
  const auto kept = kept_scans_.find(cursor.kept, plan.request.table, loop_.now());
  if (!kept) return responder.fail(kept.error());
  // The keys would be decoded with the keyspace of the new table.
  if ((*kept)->table_uuid != plan.table) {
    kept_scans_.let_go(cursor.kept);
    return responder.fail(table_was_replaced(plan.request.table, cursor));
  }
  plan.pin = (*kept)->pin;
  plan.as_of = (*kept)->as_of;
  plan.txnseq = (*kept)->txnseq;
  plan.kept = cursor.kept;
  plan.server = peers_.self();
  fit(plan, plan.pin->interval());
  // No key sorts below "\0". A reverse page from there releases the snapshot (lib/client/scan_release.h).
  const bool release = cursor.reverse && cursor.bound == std::string(1, '\0');
  if (release) kept_scans_.let_go(plan.kept);
  if (plan.nothing || release) {
    end_snapshot(plan);
    return responder.ok(ScanAnswer(false).finish(plan.cursor(), plan.pin->at(), plan.txnseq));
  }
  count_or_scan_page(plan, responder);
}

void Scans::count_or_scan_page(const ScanPlan& plan, const rpc::Responder& responder) {
  if (!plan.pin || !plan.request.count_except || !plan.quorum || plan.box || plan.request.reverse)
    return scan_page(plan, responder);
  CountRequest request{*plan.pin,           {plan.range.from, plan.range.to}, plan.keys.mapping,
                       plan.keys.user_keys, *plan.request.count_except,       plan.as_of};
  const auto answer = [this, plan, responder, at = plan.pin->at()](const base::Result<Counted>& counted) {
    if (counted->resume && *counted->resume <= plan.range.from) return scan_page(plan, responder);
    if (!counted->resume) end_snapshot(plan);
    const auto cursor = plan.cursor(counted->resume.has_value(), counted->resume.value_or(""));
    responder.ok(wire::encode(model::ScanReply{
        .records = {}, .cursor = cursor, .lsn = at, .txnseq = plan.txnseq, .counted = counted->records}));
  };
  io::spawn(count_snapshot(loop_, engine_, std::move(request)), lifetime_.guard(answer));
}

void Scans::end_snapshot(const ScanPlan& plan) {
  // After a lost reply, a backup reads the whole partition again.
  plan.opened || plan.backup() ? kept_scans_.let_go(plan.kept) : kept_scans_.finish(plan.kept);
}

void Scans::scan_page(const ScanPlan& plan, rpc::Responder responder) {
  engine_.pins().scan_async(*plan.pin, plan.range,
                            lifetime_.guard(std::bind_front(&Scans::send_rows, this, plan, responder)));
}

void Scans::send_rows(const ScanPlan& plan, const rpc::Responder& responder,
                      const base::Result<store::ScanRows>& rows) {
  if (!rows) return read_failed(plan, rows.error(), responder);
  ScanAnswer answer(plan.request.keys_only, plan.filter, plan.as_of, plan.tombstones);
  for (const auto& row : rows->rows)
    answer.add(row.key, row.record.value, row.record.version, row.record.expires_ms, row.record.deleted);
  finish_page(plan, answer, rows->end, responder);
}

void Scans::finish_page(const ScanPlan& plan, ScanAnswer& answer, const store::ScanEnd& end,
                        const rpc::Responder& responder) {
  if (plan.may_answer)
    if (const auto may = plan.may_answer(); !may) return responder.fail(may.error());
  // Since the request arrived, another may have deleted a record that expired together with one in this page.
  const bool whole = plan.unlocked_at == end.at && answer.first_expiry() > expiry_.floor();
  const bool more = end.more || answer.filter().resume();
  if (plan.box) answer.report_examined(end.examined);
  answer.report_whole(whole);
  if (plan.pin && !more) end_snapshot(plan);
  const auto kept = plan.request.keep == true && whole && more && !plan.pin ? keep_rest(plan, end.at) : std::nullopt;
  const auto& last = kept ? *kept : plan;
  send_page(last, answer.expired(),
            answer.finish(last.cursor(answer.filter(), end.more, end.resume), end.at, plan.txnseq, plan.lag_ms,
                          plan.stamp(answer.filter(), end)),
            responder);
}

// The page was read without a write lock in the range, so this snapshot shows whole transactions without a mark.
std::optional<Scans::ScanPlan> Scans::keep_rest(ScanPlan plan, model::Lsn at) {
  const bool ends_here = plan.cursor().empty();
  const auto* replica = quorum_.requests().replicas.find(plan.log);
  if (!ends_here || replica == nullptr || !model::is_linearizable(plan.request.level)) return std::nullopt;
  // A mark tells the reader that the table can hold part of a transaction.
  if (model::may_be_partial(
          model::effective_fence(engine_.replicas().fence(plan.log), replica->machine->starts_closed())))
    return std::nullopt;
  const auto status = engine_.status();
  plan.principal = principal_field(plan.params);
  if (status.pins >= kUnsharedPinsMax || !kept_scans_.admit(plan.principal, status)) return std::nullopt;
  const auto pins = engine_.pins().pin_together({plan.log});
  if (!pins || pins->front().at() != at || !pins->front().interval().contains(plan.serve)) return std::nullopt;
  plan.pin = pins->front();
  plan.as_of = std::max(plan.as_of, expiry_.floor());
  const uint64_t mark = loop_.random().u64() | 1;  // as for a mark, it lasts until its reader releases it
  plan.kept = kept_scans_.keep(
      {plan.pin, plan.request.table, plan.table, plan.txnseq, plan.as_of, plan.principal, mark}, status, loop_.now());
  plan.opened = true;
  plan.server = peers_.self();
  return plan;
}

void Scans::scan_one(const ScanPlan& plan, rpc::Responder responder) {
  responder.set_partition(plan.log);
  if (plan.wanted <= kLoopScanMax && !plan.box && !engine_.index().cold() && budget_.scan_on_loop()) {
    ScanAnswer answer(plan.request.keys_only, plan.filter, plan.as_of, plan.tombstones);
    const auto end = engine_.readers().scan(plan.log, plan.range, [&](std::string_view key, const store::Found& found) {
      answer.add(key, found.value, found.version, found.expires_ms);
      return !answer.filter().resume();
    });
    return end ? finish_page(plan, answer, *end, responder) : read_failed(plan, end.error(), responder);
  }
  engine_.readers().scan_async(plan.log, plan.range,
                               lifetime_.guard(std::bind_front(&Scans::send_rows, this, plan, responder)));
}

void Scans::send_page(const ScanPlan& plan, const Expiry::Rows& expired, std::string page,
                      const rpc::Responder& responder) {
  const auto& request = plan.request;
  const auto refuse = [&](const base::Error& error) {
    if (plan.opened) kept_scans_.let_go(plan.kept);
    responder.fail(error);
  };
  if (const auto readable = plan.guarded ? check_redis_page(page) : base::ok(); !readable) {
    if (plan.pin) end_snapshot(plan);
    return responder.fail(readable.error());
  }
  const size_t bytes = page.size();
  if (const auto room = values_.admit_reply(bytes); !room) return refuse(room.error());
  // A quorum table is read without its leader at levels session and any.
  if (expired.empty() || (plan.quorum && !model::is_linearizable(request.level))) return responder.ok(page);
  const auto hold = std::make_shared<ValueBudget::Hold>();
  if (const auto room = values_.take(*hold, bytes); !room) return refuse(room.error());
  // The deletes invalidate the page's stamp, so it is read again. On a full disk, nothing is deleted.
  const auto is_stale = [this, stamped = request.with_stamp == true, log = plan.log, row = expired.front()] {
    if (!stamped) return false;
    const auto found = engine_.readers().get(log, row.key);
    return found && (!*found || (*found)->version != row.version);
  };
  expiry_.confirm(request.table, request.level, expired,
                  [this, page = std::move(page), hold, responder, snapshot = plan.pin.has_value(), params = plan.params,
                   as_of = plan.as_of, is_stale](const base::Status& status) {
                    // A snapshot outlives leadership and cannot be read again.
                    if ((status && !is_stale()) || snapshot) return responder.ok(page);
                    if (!status && status.error().code != Code::conflict) return responder.fail(status.error());
                    scan(params, responder, true, as_of);  // at a fixed time, so that the retries end
                  });
}

void Scans::read_failed(const ScanPlan& plan, const base::Error& error, const rpc::Responder& responder) {
  if (!store::is_record_damage(error)) return responder.fail(error);
  // A snapshot keeps the damaged record. A first page takes a new one; a later page gets SNAPSHOT_TOO_OLD.
  if (plan.pin) kept_scans_.let_go(plan.kept);
  const auto where = machine_.where_scan(plan.request.table, plan.start, plan.txnseq, false);
  if (!plan.pin && where.kind == push::Where::Kind::here && where.log == plan.log)
    return scan_many(plan, where, responder);
  repair_and_retry(plan, responder);
}

void Scans::repair_and_retry(const ScanPlan& plan, const rpc::Responder& responder) {
  repair_.retry(plan.log, {plan.range.from, plan.range.to}, responder,
                [this, params = plan.params, responder] { scan(params, responder, true); });
}

void Scans::scan_many(const ScanPlan& plan, const push::Where& where, rpc::Responder responder) {
  responder.set_partition(plan.log);
  const auto reads = machine_.plan_read(where, plan.request.table, plan.request.level);
  if (!reads) return responder.fail(reads.error());
  scan_replicas(plan, *reads, plan.range, std::move(responder));
}

void Scans::scan_replicas(const ScanPlan& plan, const push::ReadPlan& reads, const store::ScanRange& window,
                          rpc::Responder responder) {
  using State = Asking<proto::QuorumScan>;
  const auto bytes = static_cast<uint32_t>(plan.range.bytes_max);
  auto state =
      std::make_shared<State>(proto::QuorumScan(reads.needed, plan.range.reverse, plan.range.records_max, bytes),
                              std::move(responder), reads.asks.size() + (reads.here ? 1 : 0));
  const auto examined = plan.box ? std::make_shared<uint64_t>(0) : nullptr;
  const auto take = [this, state, plan, reads, window, examined](uint32_t slot,
                                                                 base::Result<model::PushScanReply> page) {
    if (!state->accept(values_, page ? page_bytes(*page) : 0)) return;
    if (page && examined) *examined += page->examined.value_or(0);
    if (!page && store::is_record_damage(page.error()))
      state->repair = [this, plan, to = state->responder] { repair_and_retry(plan, to); };
    if (!page)
      state->refused(page.error());
    else
      state->quorum.answered(slot, std::move(*page));
    if (!state->decided()) return;
    const auto answers = state->finish();
    if (!answers.done()) return state->give_up();
    const auto result = answers.result();
    const bool can_grow = window.records_max < model::kScanRecordsMax || window.bytes_max < model::kScanBytesMax;
    if (can_grow && answers.needs_larger_pages(result)) {
      auto larger = window;
      larger.records_max = std::min(window.records_max * kScanPageGrowth, model::kScanRecordsMax);
      larger.bytes_max = std::min<size_t>(window.bytes_max * kScanPageGrowth, model::kScanBytesMax);
      return scan_replicas(plan, reads, larger, state->responder);
    }
    ScanAnswer answer(plan.request.keys_only, plan.filter, plan.as_of, plan.tombstones);
    if (examined) answer.report_examined(*examined);
    answer.expired() = result.partial_expiries;
    for (const auto& r : result.records) answer.add(r.key, r.value, r.version, r.expires_ms.value_or(0));
    send_page(plan, answer.expired(),
              answer.finish(plan.cursor(answer.filter(), result.more, result.resume), {}, plan.txnseq),
              state->responder);
  };
  if (reads.here)
    read_page(reads.log, window,
              [take, slot = reads.own_slot](base::Result<model::PushScanReply> page) { take(slot, std::move(page)); });
  model::PushScan ask;
  ask.range = {plan.range.from, plan.range.to};
  ask.reverse = plan.range.reverse;
  ask.box = plan.request.box;
  ask.limit = window.records_max;
  ask.bytes = static_cast<uint32_t>(window.bytes_max);
  for (const auto& a : reads.asks) {
    ask.envelope = a.envelope;
    rpc::call(peers_.links(), a.to, kRpc.push_scan, ask, kReadTimeout, std::bind_front(take, a.slot));
  }
}

// A page with its tombstones, for merging.
void Scans::read_page(const model::PartitionId& log, store::ScanRange range,
                      std::function<void(base::Result<model::PushScanReply>)> done) {
  range.tombstones = true;
  engine_.readers().scan_async(
      log, range,
      lifetime_.guard([boxed = range.box != nullptr, done = std::move(done)](base::Result<store::ScanRows> rows) {
        if (!rows) return done(base::fail(rows.error()));
        model::PushScanReply page;
        page.more = rows->end.more;
        page.resume = std::move(rows->end.resume);
        page.lsn = rows->end.at;
        if (boxed) page.examined = rows->end.examined;
        for (auto& row : rows->rows)
          page.entries.push_back({std::move(row.key), std::move(row.record.value), row.record.version,
                                  row.record.deleted, model::expiry_field(row.record.expires_ms)});
        done(std::move(page));
      }));
}

}  // namespace cantle::partd
