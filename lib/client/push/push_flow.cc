#include "lib/client/push/push_flow.h"

#include "lib/client/transport/connections.h"

namespace cantle::client {

using base::Code;

namespace {

struct PushReply : model::WriteReply {
  std::optional<uint64_t> clock_ms{};
  bool late = false;  // nothing was written, and `version` is the server's newest
  CANTLE_FIELDS(version, lsn, epoch, txnseq, clock_ms, late)
};

}  // namespace

bool PushFlow::may_send(const model::Metadata& map) {
  if (map.replication == model::Replication::quorum) return true;
  auto& order = client_.connections().write_order();
  if (!std::exchange(entered_, true)) {
    auto keys = key_hashes();
    for (auto& key : keys) key ^= map.table.hash();
    place_ = order.queue().enter(std::move(keys));
  }
  const auto now = client_.loop().now();
  const bool first = order.queue().first(place_);
  if (first && now >= version_.not_before()) return true;

  const auto resume = keep_alive([this] { find_map(); });
  if (first && version_.not_before() < attempts_.deadline())
    client_.after(version_.not_before() - now, resume);
  else if (first)
    give_up({Code::outcome_unknown, "no reply arrived, and too little time is left for a retry"});
  else if (now >= attempts_.deadline())
    give_up({Code::unavailable, "timed out waiting for an earlier write to the same key of table " + table_});
  else if (!order.wait(place_, attempts_.deadline() - now, resume))
    give_up({Code::overloaded, "too many writes are waiting for earlier ones to the same keys (limit " +
                                   std::to_string(WriteOrder::kWaitersMax) + "); lower the concurrency"});
  return false;
}

WriteVersion::Fields PushFlow::version_fields() {
  auto& order = client_.connections().write_order();
  sent_at_ = client_.loop().now();
  const auto fields = version_.next_attempt(sent_at_, order.clock(), newest_seen(), order.queue().followed(place_),
                                            client_.loop().random());
  if (version_.fixed()) leave_queue();
  return fields;
}

void PushFlow::leave_queue() {
  if (const auto& fixed = version_.fixed()) client_.saw(model::attempts_bound(*fixed));
  client_.connections().write_order().leave(place_);
}

base::Status PushFlow::succeeded(std::string_view result) {
  if (of_quorum()) {
    leave_queue();  // the table may have been a push table before it was created again
    return WriteFlow::succeeded(result);
  }
  auto reply = wire::decode<PushReply>(result);
  if (!reply) {
    attempt_ended_unknown();
    return unreadable(reply.error());
  }
  const auto now = client_.loop().refresh_now();  // a stale time would put the estimate ahead of the server's clock
  client_.connections().write_order().clock().replied(now, {reply->clock_ms, reply->late, now - sent_at_});
  if (!reply->late) {
    leave_queue();
    acknowledged(std::move(*reply));
    return base::ok();
  }
  client_.saw(reply->version);
  version_.was_late();
  if (now >= attempts_.deadline()) return base::fail(Code::unavailable, "the write reached the server too late; retry");
  find_map();
  return base::ok();
}

void PushFlow::failed(const base::Error& error) {
  leave_queue();
  WriteFlow::failed(error);
}

}  // namespace cantle::client
