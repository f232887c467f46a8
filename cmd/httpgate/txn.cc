#include "cmd/httpgate/txn.h"

#include <memory>
#include <utility>

#include "cmd/httpgate/json_lines.h"
#include "lib/client/json/txn_json.h"

namespace cantle::httpgate {

base::Status run_txn(const CallPtr& call) {
  TRY_ASSIGN(auto parsed, client::parse_txn_json(std::exchange(call->exchange().request().body, {}), kJsonBodyHint));
  const auto input = std::make_shared<const client::TxnInput>(std::move(parsed));
  auto& command = call->command;
  command.table = input->ops.front().table;  // for the slow-request log
  call->client().txn(
      input->ops, {.timeout = command.timeout, .sequence = command.sequence, .dimensions = input->dimensions},
      [call, input](const base::Result<model::TxnReply>& reply) {
        if (!reply) return call->fail(reply.error());
        call->respond({.status = reply->committed ? 200 : 412, .body = client::txn_result_json(*input, *reply) + "\n"});
      });
  return base::ok();
}

}  // namespace cantle::httpgate
