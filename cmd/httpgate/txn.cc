#include "cmd/httpgate/txn.h"

#include <memory>
#include <utility>

#include "cmd/httpgate/json_lines.h"
#include "lib/client/json/txn_json.h"
#include "lib/client/txn/execute.h"

namespace cantle::httpgate {

base::Status run_txn(const CallPtr& call) {
  TRY_ASSIGN(auto parsed, client::parse_txn_json(std::exchange(call->exchange().request().body, {}), kJsonBodyHint));
  const auto input = std::make_shared<const client::TxnInput>(std::move(parsed));
  auto& command = call->command;
  if (!input->scans.empty()) command.table = input->scans.front().table;  // for the slow-request log
  if (!input->ops.empty()) command.table = input->ops.front().table;
  const client::TxnBuilder& txn = *input;
  const auto scope = call->limit_retries();
  client::execute_txn(call->client(), txn, {.timeout = command.timeout, .sequence = command.sequence},
                      [call, input](const base::Result<client::TxnOutcome>& outcome) {
                        if (!outcome) return call->fail(outcome.error());
                        call->respond({.status = outcome->reply.committed ? 200 : 412,
                                       .body = client::txn_outcome_json(*input, *outcome) + "\n"});
                      });
  return base::ok();
}

}  // namespace cantle::httpgate
