#include "cmd/partd/requests/gets.h"

#include "cmd/partd/engine/index/page_loader.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/quorum/logic/quorum_read.h"
#include "cmd/partd/requests/asking.h"
#include "lib/common/model/default_levels.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/space/point.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {

using base::Code;

namespace {

void encode_get(std::string& out, std::string_view value, const model::Version& version, base::WallMs expires_ms) {
  out.clear();
  wire::BufferedWriter w(out);
  w.map(expires_ms != 0 ? 3 : 2);
  w.str("value");
  w.bin(value);
  w.str("version");
  w.bin(version.view());
  if (expires_ms != 0) {
    w.str("expires_ms");
    w.uint(expires_ms);
  }
  w.flush();
}

}  // namespace

void Gets::add_handlers(rpc::Server& server) { server.handle(kRpc.get, std::bind_front(&Gets::serve_get, this)); }

void Gets::serve_get(const rpc::Call& call, rpc::Responder responder) { get(call.params, std::move(responder), false); }

void Gets::get(std::string_view params, rpc::Responder responder, bool parked, bool damaged) {
  auto request = wire::decode_get(params);
  if (!request) return responder.fail(request.error());
  count_++;
  const auto again = [&] { return [this, kept = std::string(params), responder] { get(kept, responder, true); }; };
  const auto map = tables_.installed(request->table);
  if (map && !map->dropped)
    if (const auto same = wire::check_table(request->table_uuid, *map); !same) return responder.fail(same.error());
  if (map && !map->dropped && model::dimensions(map->keyspace) != 0)
    if (const auto s = model::check_point_key(model::dimensions(map->keyspace), request->key); !s)
      return responder.fail(s.error());
  if (map && !map->dropped && map->replication == model::Replication::quorum) {
    if (parked || request->txnseq <= map->txnseq) return quorum_.get(std::move(*request), params, std::move(responder));
    return parked_.park(std::string(request->table), request->txnseq, loop_.now() + request->deadline(), params.size(),
                        again(), ParkedRequests::fail_late(responder));
  }
  if (!request->has_level && map) request->level = model::default_read_level(*map, model::Level::one);
  if (!model::is_push_level(request->level) && map && !map->dropped)
    return responder.fail(quorum_level(request->level));
  if (map) wire::map_keys(model::key_mapping(*map), *request);
  const auto where = machine_.where(request->table, request->key, request->txnseq, request->hop);
  switch (where.kind) {
    case push::Where::Kind::here:
      responder.set_partition(where.log);
      if (request->level == model::Level::one && !damaged)
        return get_here(*request, where, params, std::move(responder));
      return get_many(*request, where, params, std::move(responder));
    case push::Where::Kind::forward:
      return peers_.forward(where.to, kRpc.get, params, where.txnseq, request->deadline(), std::move(responder));
    case push::Where::Kind::refuse:
      // A server that catches up may still ask the others.
      if (where.error.code == Code::catching_up && request->level != model::Level::one)
        return get_many(*request, where, params, std::move(responder));
      if (where.error.code == Code::no_such_table && !parked) {
        const std::string table(request->table);
        return parked_.park_unknown(table, loop_.now() + request->deadline(), params.size(), again(),
                                    parked_.fail_unknown(table, responder, where.error));
      }
      return responder.fail(where.error);
    case push::Where::Kind::fetch:
      if (parked) return responder.fail(where.error);
      return parked_.park(std::string(request->table), request->txnseq, loop_.now() + request->deadline(),
                          params.size(), again(), [responder, error = where.error] { responder.fail(error); });
  }
}

// The client orders its next write after the tombstone or expired record, if there is one.
base::Error Gets::not_found(const model::Version& version) const {
  base::Error error{Code::not_found, "no such key"};
  if (!version.none()) error.detail = to_string(version);
  return error;
}

void Gets::answer_with(std::string_view params, model::Level level, const store::Found& record,
                       const rpc::Responder& responder) {
  if (!record.deleted && !expiry_.has_expired(record.expires_ms)) {
    if (const auto room = values_.admit_reply(record.value.size()); !room) return responder.fail(room.error());
    encode_get(answer_, record.value, record.version, record.expires_ms);
    return responder.ok(answer_);
  }
  auto request = *wire::decode_get(params);
  if (const auto map = tables_.installed(request.table)) wire::map_keys(model::key_mapping(*map), request);
  expiry_.confirm(std::string(request.table), level,
                  {{std::string(request.key), record.version, record.deleted, record.expires_ms}},
                  [responder, absent = not_found(record.version)](const base::Status& status) {
                    responder.fail(status ? absent : status.error());
                  });
}

void Gets::get_here(const wire::GetView& request, const push::Where& where, std::string_view params,
                    rpc::Responder responder) {
  const auto answer = [this](std::string_view asked, const rpc::Responder& to, const auto& found) {
    if (!found && store::is_record_damage(found.error())) return get(asked, to, true, true);
    if (!found) return to.fail(found.error());
    if (!*found) return to.fail(not_found({}));
    const auto& record = **found;
    if (record.deleted) return to.fail(not_found(record.version));
    answer_with(asked, model::Level::one, {false, record.version, record.value, 0, record.expires_ms}, to);
  };
  if (!engine_.readers().needs_disk(where.log, request.key) && budget_.get_on_loop())
    return answer(params, responder, engine_.readers().get(where.log, request.key));
  engine_.loader().get_async(where.log, request.key,
                             lifetime_.guard(std::bind_front(answer, std::string(params), std::move(responder))));
}

void Gets::get_many(const wire::GetView& request, const push::Where& where, std::string_view params,
                    rpc::Responder responder) {
  const auto plan = machine_.plan_read(where, request.table, request.level);
  if (!plan) return responder.fail(plan.error());
  using State = Asking<proto::QuorumGet>;
  auto state = std::make_shared<State>(proto::QuorumGet(plan->needed), std::move(responder),
                                       plan->asks.size() + (plan->here ? 1 : 0));
  state->params = params;
  const auto take = [this, state, level = request.level](uint32_t slot, base::Result<model::PushReadReply> reply) {
    if (!state->accept(values_, reply ? reply->value.size() : 0)) return;
    if (reply)
      state->quorum.answered(slot, *reply);
    else
      state->refused(reply.error());
    if (!state->decided()) return;
    const auto answers = state->finish();
    if (!answers.done()) return state->give_up();
    if (const auto expired = answers.partial_expiry())
      return answer_with(state->params, level, {true, answers.version(), {}, 0, *expired}, state->responder);
    const auto result = answers.result();
    if (!result) return state->responder.fail(not_found(answers.version()));
    answer_with(state->params, level, {false, result->version, result->value, 0, result->expires_ms.value_or(0)},
                state->responder);
  };
  const auto take_own = lifetime_.guard([this, take = take, state, log = plan->log, key = std::string(request.key),
                                         slot = plan->own_slot](const auto& found) {
    if (!found && store::is_record_damage(found.error()))
      state->repair = [this, log, key, kept = state->params, to = state->responder] {
        repair_.retry_key(log, key, to, [this, kept, to] { get(kept, to, true); });
      };
    if (!found) return take(slot, base::fail(found.error()));
    take(slot, read_reply(*found));
  });
  // The local replica comes first, so that the others are not asked for a value that does not fit.
  if (plan->here && !engine_.readers().needs_disk(plan->log, request.key) && budget_.get_on_loop())
    take_own(engine_.readers().get(plan->log, request.key));
  else if (plan->here)
    engine_.loader().get_async(plan->log, request.key, take_own);
  if (state->over) return;
  for (const auto& ask : plan->asks)
    peer_reads_.read(
        ask.to, ask.envelope, request.key, request.deadline(),
        [take, slot = ask.slot](base::Result<model::PushReadReply> reply) { take(slot, std::move(reply)); });
}

}  // namespace cantle::partd
