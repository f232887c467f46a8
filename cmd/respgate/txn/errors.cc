#include "cmd/respgate/txn/errors.h"

#include "lib/base/retryable.h"
#include "lib/model/fence.h"
#include "lib/model/map/redis_format.h"
#include "lib/model/messages/limit_messages.h"
#include "lib/rpc/identity.h"

namespace cantle::respgate {

using base::Code;

bool is_try_again(const base::Error& error) {
  if (error.code == Code::read_only) return error.detail != model::kStandbyDetail && !model::is_table_full(error);
  return base::is_retryable(error.code) || error.code == Code::conflict;
}

base::Error resp_error(const base::Error& error, bool wrote) {
  if (error.code == Code::denied && error.detail == rpc::kUnauthenticated)
    return {error.code, "NOAUTH Authentication required."};
  if (error.code == Code::denied) return {error.code, "NOPERM " + error.text};
  if (model::is_table_full(error)) return {error.code, "OOM " + error.text};
  if (error.code == Code::read_only && error.detail == model::kStandbyDetail)
    return {error.code, "READONLY You can't write against a read only replica."};
  if (error.code == Code::outcome_unknown && wrote)
    return {error.code, "OUTCOMEUNKNOWN the command may or may not have been applied: " + error.text};
  return {error.code, (is_try_again(error) ? "TRYAGAIN " : "ERR ") + error.text};
}

std::string upgrade_advice(std::string_view feature, std::string_view table) {
  return std::string(feature) + " cannot be used until the table is upgraded; upgrade all gateways, then run: " +
         model::redis_upgrade_command(table);
}

}  // namespace cantle::respgate
