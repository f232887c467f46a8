#include "cmd/partd/quorum/reads.h"

#include <algorithm>

#include "cmd/partd/engine/index/page_loader.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/log/txn_entries.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/quorum/write_locks.h"
#include "lib/common/model/default_levels.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/map/redis_guard.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/request_peek.h"

namespace cantle::partd::quorum {

using base::Code;

constexpr uint32_t kSessionRetryMs = 5;  // a commit notice comes within 2 ms

// The levels one and any promise no instant, so they wait neither for locks nor for a mirror.
static bool needs_instant(model::Level level) { return level != model::Level::any && level != model::Level::one; }

static base::Status refuse_between_instants() {
  auto error = model::between_instants_error(Code::overloaded);
  error.retry_after_ms = kSessionRetryMs;
  return base::fail(std::move(error));
}

base::Status Reads::require_instant(const Replica& r) const {
  return model::is_between_instants(engine_.replicas().fence(r.partition)) ? refuse_between_instants() : base::ok();
}

// What is committed, and answered, must be seen: the overlay may be behind while it is full.
base::Status Reads::may_read(const Replica& r, base::Instant now) const {
  TRY(r.machine->may_read(now));
  if (engine_.replicas().visible(r.partition) >= r.machine->log().commit()) return base::ok();
  base::Error full(Code::overloaded, "the index has not applied all committed writes; retry later");
  full.retry_after_ms = proto::quorum_tables::kRetryAfterMs;
  return base::fail(full);
}

model::Lsn Reads::visible(const Replica& r) const { return r.machine->shown(engine_.replicas().visible(r.partition)); }

// A leader that takes over, or is parked for a split, will soon answer; one whose lease is over may be none any more.
void Reads::refuse_read(const Replica& r, const base::Error& error, const ClientCall& call,
                        const rpc::Responder& responder) {
  const auto& machine = *r.machine;
  if (error.code == Code::not_leader || (error.code == Code::unavailable && (!machine.serving() || machine.parked())))
    return router_.not_leader(r.partition, error, call, responder);
  responder.fail(error);
}

// What the answer says of how new it is, and whether it may be given: again, after it was read.
base::Result<std::optional<uint64_t>> Reads::may_answer(const Replica& r, model::Level level, uint64_t session) {
  if (model::is_linearizable(level)) {
    TRY(may_read(r, loop_.now()));
    return std::optional<uint64_t>();
  }
  const auto visible = this->visible(r);
  auto may = level == model::Level::session ? r.machine->may_read_session(loop_.now(), visible, model::Lsn{session})
                                            : r.machine->may_read_any(visible);
  if (!may) {
    may.error().retry_after_ms = kSessionRetryMs;
    return base::fail(std::move(may).error());
  }
  const auto lag = loop_.now() - r.machine->word_at(loop_.now());
  return std::optional<uint64_t>(static_cast<uint64_t>(base::to_ms(lag)));
}

void Reads::answer_absent(const Answering& a) {
  base::Error none(Code::not_found, "no such key");
  none.detail = to_string(a.lsn);
  a.responder.fail(none);
}

void Reads::answer_expired(const Answering& a, const std::string& table, const model::RowVersion& row,
                           std::string_view params, base::WallMs as_of) {
  if (!a.linearizable) return answer_absent(a);
  const auto confirmed = [this, a, as_of, kept = std::string(params)](const base::Status& status) {
    if (status) return answer_absent(a);
    if (status.error().code != Code::conflict) return a.responder.fail(status.error());
    get(*wire::decode_get(kept), kept, a.responder, as_of);  // at a fixed time, so that the retries end
  };
  hooks_.confirm_expiry(table, model::Level::linearizable, {row}, confirmed);
}

template <class Record>
void Reads::answer_get(const Answering& a, const Replica* r, std::string_view key, std::string_view params,
                       const base::Result<std::optional<Record>>& found) {
  if (r == nullptr) return a.responder.fail({Code::unavailable, "the replica was removed"});
  if (a.linearizable)
    if (const auto may = r->machine->may_read(loop_.refresh_now()); !may) return a.responder.fail(may.error());
  if (!found && store::is_record_damage(found.error()))
    return hooks_.repair(r->partition, key, a.responder, [this, kept = std::string(params), responder = a.responder] {
      get(*wire::decode_get(kept), kept, responder);
    });
  if (!found) return a.responder.fail(found.error());
  if (!*found || (*found)->deleted) return answer_absent(a);
  const auto expires_ms = (*found)->expires_ms;
  if (expires_ms != 0)
    if (const auto as_of = a.as_of != 0 ? a.as_of : hooks_.expiry_time(); expires_ms <= as_of)
      return answer_expired(a, r->name, {std::string(key), (*found)->version, false, expires_ms}, params, as_of);
  if (model::is_redis_encoded((*found)->value) && !wire::wants_stored(params))
    if (const auto map = tables_.installed(r->name); map && model::is_redis_table(*map))
      return a.responder.fail(model::redis_encoded_error());
  if (const auto room = hooks_.values->admit_reply((*found)->value.size()); !room)
    return a.responder.fail(room.error());
  answer_.clear();
  wire::BufferedWriter w(answer_);
  w.map((a.lag_ms ? 4U : 3U) + (expires_ms != 0 ? 1U : 0U));
  w.str("value");
  w.bin((*found)->value);
  w.str("version");
  w.bin((*found)->version.view());
  w.str("lsn");
  w.uint(a.lsn.value);
  if (a.lag_ms) {
    w.str("lag_ms");
    w.uint(*a.lag_ms);
  }
  if (expires_ms != 0) {
    w.str("expires_ms");
    w.uint(expires_ms);
  }
  w.flush();
  if (a.flush) return a.responder.ok_and_flush(answer_);
  a.responder.ok(answer_);
}

// The transaction may have committed, and its client may have been told so.
bool Reads::waits_for_lock(const Replica& r, const wire::GetView& request, std::string_view params,
                           const rpc::Responder& responder, base::WallMs as_of) {
  const auto locks = engine_.txn_entries().locks(r.partition, request.key);
  if (locks.empty() || locks.front().kind != model::TxnEntryKind::write_lock) return false;
  const auto deadline = loop_.now() + request.deadline();
  const auto again = [this, kept = std::string(params), responder, as_of, deadline](const base::Status& status) {
    if (!status) return responder.fail(status.error());
    auto same = *wire::decode_get(kept);
    same.deadline_ms = static_cast<uint32_t>(std::max<int64_t>(1, base::to_ms(deadline - loop_.now())));
    get(std::move(same), kept, responder, as_of);
  };
  waits_.add(r.partition,
             {{std::string(request.key), locks.front().attempt}, false, 0, params.size(), deadline, again});
  return true;
}

std::vector<proto::quorum::Blocker> Reads::write_locks(const model::PartitionId& partition,
                                                       const proto::quorum::KeyRange& range) const {
  return find_write_locks(engine_.txn_entries(), partition, range).locks;
}

std::optional<LockWait> Reads::reserve(const Replica& r, const model::Reservation& reservation,
                                       const proto::quorum::KeyRange& range, ScanWait& wait) {
  if (wait.reserved) return std::nullopt;
  // A scan that cannot finish must not hold up writers.
  for (const auto& lock : write_locks(r.partition, range))
    if (waits_.is_stuck(lock)) return std::nullopt;
  if (!wait.priority) wait.priority = proto::quorum::priority_of(reservation, hooks_.expiry_time());
  const auto until = loop_.now() + proto::quorum::hold_time(reservation, r.machine->commit_allowance(loop_.now()));
  if (auto older = waits_.reservations().take({r.partition, *wait.priority, until}, range))
    return LockWait{std::move(*older), false, wait.priority->started_ms, 0, wait.deadline};
  wait.reserved = true;
  const auto tail = writes_.judge(r).last_uncommitted();
  if (tail == model::Lsn{}) return std::nullopt;
  return LockWait{{{}, {}, std::nullopt, tail}, false, 0, 0, wait.deadline};
}

// The scan may end before it reaches a lock. So after a short wait, `page` is cut off at the first lock, and only the
// page that starts there waits for it. A snapshot has to wait for all locks in its range.
std::optional<LockWait> Reads::lock_in_page(const model::ScanRequest& request, const proto::quorum::KeyRange& range,
                                            ScanWait& wait, model::Interval& page) const {
  constexpr base::Duration kPatience = std::chrono::milliseconds(200);
  const auto& entries = engine_.txn_entries();
  if (entries.empty() || (!model::is_linearizable(request.level) && request.level != model::Level::session))
    return std::nullopt;
  if (!wait.locks) wait.cut_at = loop_.now() + std::min(kPatience, (wait.deadline - loop_.now()) / 2);
  if (!wait.locks || !wait.has_all_locks) {
    auto found = find_write_locks(entries, wait.partition, range, request.reverse);
    wait.locks = std::move(found.locks);
    wait.has_all_locks = found.complete;
  }
  std::erase_if(*wait.locks, [&](const proto::quorum::Blocker& lock) {
    return std::ranges::count(entries.locks(wait.partition, lock.key), lock.attempt, &model::TxnEntry::attempt) == 0;
  });
  if (wait.locks->empty()) return std::nullopt;
  const auto& first = request.reverse ? wait.locks->back() : wait.locks->front();
  const auto before =
      page.intersect(request.reverse ? model::Interval{first.key + '\0', ""} : model::Interval{"", first.key});
  if (request.consistent || before.intersect(range.routing_keys).empty())
    return LockWait{first, false, 0, 0, wait.deadline};
  if (loop_.now() < wait.cut_at && !waits_.is_stuck(first)) return LockWait{first, false, 0, 0, wait.cut_at};
  page = before;
  return std::nullopt;
}

void Reads::get(wire::GetView request, std::string_view params, rpc::Responder responder, base::WallMs as_of) {
  std::string routing_key;
  if (const auto map = tables_.installed(request.table)) {
    if (const auto& mapping = model::key_mapping(*map); !mapping.is_identity() && !request.routing_keys)
      request.key = routing_key = mapping.routing_key(request.key);
    if (!request.has_level) request.level = model::default_read_level(*map, request.level);
  }
  const auto where = tables_.where(request.table, request.key, request.txnseq);
  const ClientCall call{kRpc.get, params, where.txnseq, request.hop, request.deadline()};
  const auto* r = router_.route(where, call, responder);
  if (r == nullptr) return;
  const auto level = request.level;
  const auto may = may_answer(*r, level, request.session);
  if (!may) return refuse_read(*r, may.error(), call, responder);
  if (needs_instant(level)) {
    if (const auto whole = require_instant(*r); !whole) return responder.fail(whole.error());
    if (!engine_.txn_entries().empty() && waits_for_lock(*r, request, params, responder, as_of)) return;
  }
  responder.set_partition(r->partition);
  Answering a{r->assignment, model::is_linearizable(level), visible(*r), *may, std::move(responder), as_of};
  if (engine_.readers().needs_disk(r->partition, request.key))
    return get_from_disk(std::move(a), r->partition, request.key, params);
  if (hooks_.get_on_loop())
    return answer_get(a, r, request.key, params, engine_.readers().get(r->partition, request.key));
  engine_.loader().get_async(
      r->partition, request.key,
      lifetime_.guard([this, a = std::move(a), key = std::string(request.key),
                       kept = std::string(params)](const base::Result<std::optional<store::Fetched>>& found) {
        answer_get(a, replicas_.find(a.replica), key, kept, found);
      }));
}

void Reads::get_from_disk(Answering&& a, const model::PartitionId& partition, std::string_view key,
                          std::string_view params) {
  a.flush = true;
  std::string copies;
  copies.reserve(key.size() + params.size());
  copies.append(key).append(params);
  auto answer = [this, a = std::move(a), partition, copies = std::move(copies), key_size = key.size()] {
    const std::string_view both = copies, kept_key = both.substr(0, key_size);
    answer_get(a, replicas_.find(a.replica), kept_key, both.substr(key_size),
               engine_.readers().get(partition, kept_key));
  };
  engine_.loader().load_for_get(partition, key, lifetime_.guard(std::move(answer)));
}

void Reads::scan(const model::ScanRequest& request, const proto::quorum::KeyRange& range, std::string_view params,
                 rpc::Responder responder, const std::function<void(const ScanPlace&, rpc::Responder)>& here,
                 std::optional<ScanWait> wait) {
  const base::Duration timeout = std::chrono::milliseconds(
      request.deadline_ms == 0 ? model::kDeadlineDefaultMs : std::min(request.deadline_ms, model::kDeadlineMaxMs));
  const model::ScanStart start{request.reverse ? range.routing_keys.end : range.routing_keys.begin, request.reverse};
  const auto where = tables_.where_scan(request.table, start, request.txnseq);
  const ClientCall call{kRpc.scan, params, where.txnseq, request.hop, timeout};
  const auto* r = router_.route(where, call, responder);
  if (r == nullptr) return;
  const auto may = may_answer(*r, request.level, request.session.value_or(0));
  if (!may) return refuse_read(*r, may.error(), call, responder);
  // Backups and mirrors reach an instant by other means.
  const bool instant = needs_instant(request.level) && request.backup != true;
  if (const auto whole = instant ? require_instant(*r) : base::ok(); !whole) return responder.fail(whole.error());
  ScanPlace place{r->partition, where.partition->interval, where.txnseq, nullptr, *may};
  if (!wait || wait->partition != r->partition)
    wait = ScanWait{r->partition, wait ? wait->deadline : loop_.now() + timeout};
  auto blocked = request.reservation ? reserve(*r, *request.reservation, range, *wait) : std::nullopt;
  if (!blocked) blocked = lock_in_page(request, range, *wait, place.interval);
  if (blocked) {
    blocked->bytes = params.size();
    blocked->done = [=, this, kept = std::string(params),
                     brief = blocked->deadline < wait->deadline](const base::Status& status) {
      if (!status && (!brief || status.error().code != Code::unavailable)) return responder.fail(status.error());
      scan(request, range, kept, responder, here, wait);
    };
    return waits_.add(r->partition, std::move(*blocked));
  }
  place.epoch = r->machine->election().leads().value_or(model::Epoch{});
  if (request.brief == true) {
    // It has not waited for locks that came after it, whose transactions may have committed by now.
    auto keys = range;
    keys.routing_keys = keys.routing_keys.intersect(place.interval);
    if (engine_.txn_entries().empty() || keys.routing_keys.empty() || write_locks(r->partition, keys).empty())
      place.unlocked_at = engine_.replicas().visible(r->partition);
  }
  if (model::is_linearizable(request.level))
    place.may_answer = [this, alive = lifetime_.token(), id = r->assignment, instant,
                        fence = engine_.replicas().fence(r->partition)]() -> base::Status {
      auto* replica = alive ? replicas_.find(id) : nullptr;
      if (replica == nullptr) return base::fail(Code::unavailable, "the replica was removed");
      // A mirror may have written while the page was read.
      if (const auto now = engine_.replicas().fence(replica->partition);
          instant && now != fence && model::is_mirror_fence(now))
        return refuse_between_instants();
      return replica->machine->may_read(loop_.refresh_now());
    };
  here(place, std::move(responder));
}

}  // namespace cantle::partd::quorum
