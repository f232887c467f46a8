#include "lib/common/daemon/access/token_reload.h"

#include "lib/common/base/log.h"
#include "lib/common/io/network_policy.h"
#include "lib/common/rpc/access/own_token.h"

namespace cantle::daemon {
namespace {

base::Status replace_token(const GlobalFlags& flags, const std::string& old_token) {
  TRY_ASSIGN(const auto token, read_token(flags));
  if (token == old_token) return base::ok();
  if (token.empty())
    return base::fail(base::Code::identity, "token-file is no longer set; restart to remove the token");
  rpc::set_own_token(token);
  if (auto& policy = io::network_policy(); policy.is_server) policy.lacks_credentials = false;
  base::log(base::Level::notice, "token-replaced", {{"file", flags.token_file}});
  return base::ok();
}

}  // namespace

base::Result<std::string> adopt_token(const GlobalFlags& flags) {
  TRY_ASSIGN(auto token, read_token(flags));
  rpc::set_own_token(token);
  return token;
}

base::Status reload_with_token(const GlobalFlags& flags, std::set<std::string> options,
                               const std::function<base::Status()>& apply) {
  const auto old_token = rpc::own_token();
  if (old_token) options.insert("token-file");
  auto status = flags.reload(std::move(options));
  if (status) status = apply();
  if (status && old_token) status = replace_token(flags, *old_token);
  if (!status && old_token && !old_token->empty()) status.error().text += "; the previous token stays in use";
  return status;
}

}  // namespace cantle::daemon
