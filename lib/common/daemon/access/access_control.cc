#include "lib/common/daemon/access/access_control.h"

#include <pwd.h>
#include <unistd.h>

#include <cerrno>

#include "lib/common/base/text.h"
#include "lib/common/daemon/access/audit_log.h"
#include "lib/common/daemon/access/roles_file.h"
#include "lib/common/daemon/text_input.h"
#include "lib/common/io/network_policy.h"
#include "lib/common/rpc/access/guard.h"

namespace cantle::daemon {
namespace {

constexpr size_t kCredentialBytesMax = 1024, kCredentialsMax = 8;
constexpr size_t kAuditedValueMax = 1024;

std::string invoking_user() {
  const auto* entry = ::getpwuid(::getuid());
  const std::string user = entry != nullptr ? entry->pw_name : std::to_string(::getuid());
  const char* sudo_user = std::getenv("SUDO_USER");
  return sudo_user != nullptr ? user + " (sudo by " + sudo_user + ")" : user;
}

base::Result<coord::Done<base::Nothing>> audit_znodes(const AuditLog& log, const std::string& user, uint64_t id,
                                                      const std::vector<coord::Op>& ops) {
  using Kind = coord::Op::Kind;
  for (const auto& op : ops) {
    if (op.kind == Kind::check) continue;
    const auto* method = op.kind == Kind::create ? "create" : op.kind == Kind::set ? "set" : "remove";
    TRY(log.write("znode", {{"id", id},
                            {"user", user},
                            {"method", method},
                            {"path", op.path},
                            {"value", op.value.substr(0, kAuditedValueMax)}}));
  }
  return [log, id](const base::Status& result) {
    (void)log.write("result", {{"id", id}, {"result", result ? "OK" : to_string(result.error())}});
  };
}

void warn_if_not_a_server(const GlobalFlags& flags, const model::access::Policy& policy) {
  const auto token = read_token(flags);
  if (!token || token->empty()) return;
  const auto self = policy.identify({.token_hash = model::access::hash_token(*token)});
  if (!self || !(self->is_server || self->permissive))
    base::log(base::Level::warn, "token-lacks-server-role", {{"token_file", flags.token_file}});
}

}  // namespace

base::Status load_access(const GlobalFlags& flags, DaemonFlags& own) {
  const AuditLog log(flags.audit_log, program_invocation_short_name + (" " + own.id));
  if (!own.guard) {
    // Only at startup: a broken audit log must not block a revocation.
    if (const auto writable = log.check_writable(); !writable)
      return base::fail(base::Code::identity, writable.error().text);
    own.guard = std::make_shared<rpc::Guard>();
  }
  if (!own.roles_file.empty()) {
    TRY_ASSIGN(auto policy, read_roles(own.roles_file));
    warn_if_not_a_server(flags, policy);
    (void)log.write("roles-loaded", {{"file", own.roles_file}, {"policy", policy.checksum}});
    own.guard->set_policy(std::move(policy));
    io::network_policy().lacks_credentials = false;
  } else if (own.guard->enforcing()) {
    return base::fail(base::Code::identity, "roles-file is no longer set; restart the server to turn roles off");
  } else if (flags.audit_log.empty()) {
    own.guard->set_audit(nullptr);
    return base::ok();
  }
  // The request proceeds even if its entry went to stderr: an operator must be able to free a full disk.
  own.guard->set_audit([log](auto event, const auto& fields) { (void)log.write(event, fields); });
  return base::ok();
}

base::Result<std::vector<std::string>> read_coord_auth(const GlobalFlags& flags) {
  std::vector<std::string> credentials;
  if (flags.coord_auth_file.empty()) return credentials;
  const auto read = read_lines(flags.coord_auth_file, kCredentialBytesMax, [&](std::string_view line) -> base::Status {
    line = base::trim_blanks(line);
    if (line.starts_with('#')) return base::ok();
    const auto colon = line.find(':');
    if (colon == 0 || colon >= line.size() - 1) return base::fail(base::Code::invalid, "expected user:password");
    if (credentials.size() == kCredentialsMax)
      return base::fail(base::Code::invalid, "too many credentials (limit " + std::to_string(kCredentialsMax) + ")");
    credentials.emplace_back(line);
    return base::ok();
  });
  if (!read) return base::fail(base::Code::identity, "--coord-auth-file: " + read.error().text);
  if (credentials.empty())
    return base::fail(base::Code::identity, flags.coord_auth_file + " has no user:password line");
  return credentials;
}

base::Result<coord::Options> tool_coord_options(const GlobalFlags& flags) {
  coord::Options options;
  TRY_ASSIGN(options.url, need_coord(flags));
  TRY_ASSIGN(options.auth, read_coord_auth(flags));
  options.acl_root = "/" + flags.cluster;
  options.must_exist = true;
  if (!flags.audit_log.empty())
    options.audit = [log = AuditLog(flags.audit_log, program_invocation_short_name), user = invoking_user(),
                     id = uint64_t{0}](const auto& ops) mutable { return audit_znodes(log, user, ++id, ops); };
  return options;
}

base::Status audit_tool_action(const GlobalFlags& flags, std::string_view event, const std::string& arguments) {
  if (flags.audit_log.empty()) return base::ok();
  return AuditLog(flags.audit_log, program_invocation_short_name)
      .write(event, {{"user", invoking_user()}, {"arguments", arguments}});
}

}  // namespace cantle::daemon
