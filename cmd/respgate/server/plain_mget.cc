#include "cmd/respgate/server/plain_mget.h"

#include <algorithm>

namespace cantle::respgate {

namespace {

constexpr size_t kPlainMgetKeysMax = 256;  // a transaction yields to other commands, and counts its memory

bool finish_plain_mget(Unit& unit, std::vector<model::TxnValue>& values) {
  if (std::ranges::any_of(values, [](const model::TxnValue& state) { return is_tagged(state.value); })) return false;
  unit.reply = {.kind = Reply::Kind::array};
  unit.reply.items.reserve(values.size());
  unit.hits = unit.misses = 0;
  for (auto& state : values) {
    ++(state.found ? unit.hits : unit.misses);
    unit.reply.items.push_back(state.found ? Reply::bulk(std::move(state.value)) : Reply::null());
    unit.reply.item_bytes += unit.reply.items.back().bytes();
  }
  unit.finished = true;
  return true;
}

}  // namespace

bool send_plain_mget(UnitJob& job, GroupCommit::RunSeparately run) {
  const auto& unit = *job.units[0];
  if (job.units.size() > 1 || unit.exec || unit.abandoned || unit.lists_keys) return false;
  const auto& step = unit.steps[0];
  if (step.ready || step.command->name != "mget" || step.args.size() - 1 > kPlainMgetKeysMax) return false;
  std::vector<model::TxnOp> gets(step.args.size() - 1);
  for (size_t i = 0; i < gets.size(); ++i) {
    gets[i].table = job.table.name();
    gets[i].key = stored_key(step.db, step.args[i + 1]);
    if (is_digest_key(gets[i].key)) return false;
  }
  const auto sent = std::make_shared<UnitJob>(std::move(job));
  sent->table.transact(std::move(gets), {.timeout = sent->table.timeout()},
                       [sent, run = std::move(run)](base::Result<model::TxnReply> reply) {
                         if (!reply && reply.error().code != base::Code::too_large)
                           abort_unit(*sent->units[0], resp_error(reply.error(), false));
                         else if (!reply || !finish_plain_mget(*sent->units[0], reply->values))
                           return run(*sent);
                         sent->done();
                       });
  return true;
}

}  // namespace cantle::respgate
