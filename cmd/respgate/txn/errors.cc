#include "cmd/respgate/txn/errors.h"

#include "lib/common/base/retryable.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/messages/limit_messages.h"
#include "lib/common/rpc/identity.h"

namespace cantle::respgate {

using base::Code;

bool is_standby(const base::Error& error) {
  return error.code == Code::read_only && error.detail == model::kStandbyDetail;
}

bool is_try_again(const base::Error& error) {
  if (error.code == Code::read_only) return !is_standby(error) && !model::is_table_full(error);
  return base::is_retryable(error.code) || error.code == Code::conflict;
}

static std::string error_reply(const base::Error& error) {
  if (error.code == Code::denied && error.detail == rpc::kUnauthenticated) return "NOAUTH Authentication required.";
  if (error.code == Code::denied) return "NOPERM " + error.text;
  if (model::is_table_full(error)) return "OOM " + error.text;
  if (is_standby(error)) return "READONLY You can't write against a read only replica.";
  if (error.code == Code::outcome_unknown)
    return "OUTCOMEUNKNOWN the command may or may not have been applied: " + error.text;
  return (is_try_again(error) ? "TRYAGAIN " : "ERR ") + error.text;
}

base::Error resp_error(const base::Error& error, bool wrote) {
  auto reply = error;
  if (error.code == Code::outcome_unknown && !wrote) reply.code = Code::unavailable;
  reply.text = error_reply(reply);
  return reply;
}

std::string field_ttl_advice(std::string_view table) {
  return "a field TTL cannot be used until the table is upgraded; run: " + model::redis_upgrade_command(table);
}

}  // namespace cantle::respgate
