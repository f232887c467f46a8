#include "cmd/partd/txn/logic/key_read.h"

#include "lib/common/model/expiry.h"

namespace cantle::proto::txn {

model::Version read_stamp(const quorum::Judge& judge, model::Epoch epoch, std::string_view key,
                          const std::optional<quorum::HeldValue>& held) {
  // A tombstone can be collected, so it cannot show that a key was created and deleted again.
  return held ? held->version : model::quorum_version(epoch, judge.last_delete(key));
}

model::TxnGetRecord read_key(const quorum::Judge& judge, model::Epoch epoch, std::string_view key, base::WallMs now,
                             bool guarded) {
  using State = model::TxnGetRecord::State;
  for (const auto& lock : judge.store().locks(key))
    if (lock.kind == model::TxnEntryKind::write_lock) return {State::locked};
  const auto found = judge.store().value(key);
  if (!found) return {};
  const auto& held = *found;
  const auto stamp = read_stamp(judge, epoch, key, held);
  if (!held) return {State::absent, stamp};
  // An expired record must be deleted first, or a leader with a slower clock could return it later.
  if (model::has_expired(held->expires_ms, now) || (guarded && judge.is_redis_encoded(held->value))) return {};
  return {State::found, stamp, held->value, held->expires_ms, held->value.size()};
}

}  // namespace cantle::proto::txn
