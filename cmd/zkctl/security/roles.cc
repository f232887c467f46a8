#include <dirent.h>
#include <sys/file.h>

#include <filesystem>

#include "cmd/zkctl/security/commands.h"
#include "lib/common/daemon/access/access_control.h"
#include "lib/common/daemon/access/roles_file.h"
#include "lib/common/daemon/config_syntax.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/output_file.h"
#include "lib/common/daemon/output_stream.h"
#include "lib/common/daemon/text_input.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/rpc/access/guard.h"
#include "lib/common/wire/codec.h"

namespace cantle::zkctl {
namespace {

using base::Code;
using base::fail;

base::Status need_roles_file(const SecurityFlags& flags) {
  if (flags.roles_file.empty()) return fail(Code::usage, "--roles-file or CANTLE_ROLES_FILE is required");
  return base::ok();
}

base::Result<std::string> section_of(const SecurityFlags& flags) {
  if (!model::validate_table_name(flags.principal) || flags.principal == model::access::kAnonymous ||
      flags.principal == "default")
    return fail(Code::usage, "a principal's name must match [a-z][a-z0-9_-]* and must not be anonymous or default");
  std::string text = "[" + flags.principal + "]\n";
  for (const auto& [role, tables] : {std::pair{"reader", flags.reads}, std::pair{"writer", flags.writes}})
    for (const auto& table : split_list(tables)) {
      if (const auto valid = model::access::TableSet().add(table); !valid) return fail(Code::usage, valid.error().text);
      text += role + (" = \"" + table + "\"\n");
    }
  if (flags.is_operator) text += "operator = true\n";
  if (flags.is_server) text += "server = true\n";
  return text;
}

// The file is replaced by a rename, so the lock is on its directory.
base::Result<std::shared_ptr<DIR>> lock_roles_file(Tool& tool, const std::string& path) {
  auto* opened = ::opendir((std::filesystem::path(path).parent_path() / ".").c_str());
  if (opened == nullptr) return fail(base::errno_error("directory of " + path, errno));
  std::shared_ptr<DIR> directory(opened, [](DIR* d) { ::closedir(d); });
  for (int tries = 0; ::flock(::dirfd(opened), LOCK_EX | LOCK_NB) != 0; ++tries) {
    if (tries == 500) return fail(Code::unavailable, "another process is editing " + path + "; try again");
    tool.loop().run_for(std::chrono::milliseconds(20), [] { return false; });
  }
  return directory;
}

}  // namespace

base::Result<int> token_create(Tool& tool, const SecurityFlags& flags) {
  TRY(need_roles_file(flags));
  TRY_ASSIGN(const auto section, section_of(flags));
  const auto token = "cantle_" + random_secret(tool.random());
  const auto hash = model::access::hash_token(token);

  TRY_ASSIGN(const auto lock, lock_roles_file(tool, flags.roles_file));
  const auto before = daemon::read_text(flags.roles_file, daemon::kConfigBytesMax);
  if (!before && before.error().code != Code::not_found) return fail(before.error());
  const auto text = (before ? *before + "\n" : "") + section + "token-sha256 = \"" + hash + "\"\n";
  if (text.size() > daemon::kConfigBytesMax) return fail(Code::too_large, flags.roles_file + " would exceed 1 MiB");
  auto policy = daemon::parse_roles(text, daemon::system_user);
  if (!policy) return fail(std::move(policy).error().wrap("roles file " + flags.roles_file));
  if (model::access::Principal().has_roles_of(*policy->by_token_hash.at(hash)))
    return fail(Code::usage, flags.principal + " has no role; pass --reader, --writer, --operator or --server");
  TRY(daemon::audit_tool_action(tool.flags(), "token-create", section));
  TRY(daemon::replace_file(flags.roles_file, text));

  if (tool.format() == daemon::Format::json)
    daemon::print_object(tool.format(), {{"principal", flags.principal}, {"token", token}});
  else
    daemon::print_line(token);
  if (daemon::output_closed())
    return fail(Code::io_error, "stdout is closed, so the new token is lost; remove the last section of " +
                                    flags.roles_file + " and run the command again");
  return daemon::kExitDone;
}

base::Result<int> roles_check(Tool& tool, const SecurityFlags& flags) {
  TRY(need_roles_file(flags));
  TRY_ASSIGN(const auto policy, daemon::read_roles(flags.roles_file));
  daemon::print_object(tool.format(), {{"policy", policy.checksum},
                                       {"tokens", policy.by_token_hash.size()},
                                       {"certificates", policy.by_certificate.size()},
                                       {"users", policy.by_uid.size()}});
  return daemon::kExitDone;
}

base::Result<int> roles_status(Tool& tool, const SecurityFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  std::string expected;
  if (!flags.roles_file.empty()) {
    TRY_ASSIGN(const auto policy, daemon::read_roles(flags.roles_file));
    expected = policy.checksum;
  }
  TRY_ASSIGN(const auto nodes, tool.nodes());
  daemon::Printer out(tool.format(), {"server", "policy", "denied", "would_deny", "problem"});
  const daemon::Missing none;
  size_t good = 0;
  for (const auto& [id, node] : nodes) {
    if (!node.live()) continue;
    const auto reply = tool.ask(id, kRpc.access_status, "", timeout);
    const auto status = reply ? wire::decode<rpc::AccessStatus>(*reply) : fail(reply.error());
    if (!status || status->policy.empty()) {
      out.row({id.name, none, none, none, status ? "roles are off" : status.error().text});
      continue;
    }
    if (expected.empty()) expected = status->policy;
    const bool same = status->policy == expected;
    good += same ? 1 : 0;
    out.row({id.name, status->policy, status->denied, status->would_deny,
             same ? daemon::Cell(none) : daemon::Cell("expected " + expected + "; update the file and reload")});
  }
  if (out.rows() == 0) return fail(Code::unavailable, "no server is running");
  return good == out.rows() ? daemon::kExitDone : daemon::kExitFindings;
}

}  // namespace cantle::zkctl
