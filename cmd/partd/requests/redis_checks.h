// The checks of lib/common/model/map/redis_guard.h that need only the request. Call them before its keys become routing
// keys.
#pragma once

#include <string_view>

#include "cmd/partd/tables.h"
#include "lib/common/model/map/redis_guard.h"
#include "lib/common/model/messages/txn_messages.h"
#include "lib/common/wire/client_request.h"
#include "lib/common/wire/request_peek.h"

namespace cantle::partd {

// No gateway or copy sends an append or incr, so no client is exempt for those.
inline base::Status check_redis_request(const wire::WriteRequest& request, const model::Metadata& map) {
  if (!model::is_redis_table(map)) return base::ok();
  const bool appends = request.kind == model::WriteKind::append;
  if (!appends && request.kind != model::WriteKind::incr &&
      wire::wants_stored(request.params, !request.table_uuid.none()))
    return base::ok();
  for (const auto& op : request.ops)
    TRY(model::check_redis_write(op.key, appends ? "" : op.value, op.op == model::Op::put && !request.keep_value));
  return base::ok();
}

// Returns whether the participants must refuse to read encoded values.
inline base::Result<bool> check_redis_txn(const model::TxnRequest& txn, std::string_view params, const Tables& tables) {
  const bool guarded = !wire::wants_stored(params, txn.ops.front().table_uuid.has_value());
  for (const auto& op : txn.ops) {
    const bool appends = op.op == model::TxnOpKind::append;
    if (!appends && op.op != model::TxnOpKind::incr && !(guarded && model::is_write(op.op))) continue;
    auto allowed =
        model::check_redis_write(op.key, appends ? std::string_view() : op.value, op.op != model::TxnOpKind::del);
    if (allowed) continue;
    if (const auto map = tables.installed(op.table); map && model::is_redis_table(*map))
      return base::fail(allowed.error());
  }
  return guarded;
}

}  // namespace cantle::partd
