#include "cmd/zkctl-site/setup/principals.h"

#include <absl/strings/str_split.h>

#include <algorithm>
#include <cstdio>
#include <set>

#include "cmd/zkctl-site/setup/host_files.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"
#include "lib/common/daemon/config_syntax.h"
#include "lib/common/model/access/policy.h"

namespace cantle::zkctl::setup {
namespace {

constexpr const char* kRolesFile = "roles.conf";
constexpr const char* kMirrorRevoked =
    "# A certificate of site-mirror was revoked, so only a token identifies a mirror.\n";

void append_once(std::string& text, const std::string& role) {
  if (!text.contains(role)) text += role;
}

base::Status revoke_host(const Site& site, std::string& roles, const Host& host) {
  const auto role = Plan::host_role(host);
  if (const auto at = roles.find(role); at != std::string::npos) {
    const auto rest = roles.substr(at + role.size());
    // Settings that the operator added below it still need the section header.
    roles.replace(at, role.size(), rest.empty() || rest.starts_with("\n[") ? "" : "\n[servers]\n");
  }
  TRY_ASSIGN(const auto settings, daemon::parse_config(roles));
  for (const auto& line : settings)
    if (line.name == "certificate" && std::ranges::count(line.values, host.identity()) > 0)
      return base::fail(base::Code::conflict, site.path(kRolesFile) + " was edited and still lists the certificate " +
                                                  host.identity() + "; delete it there and repeat this command");
  return base::ok();
}

std::string token_file(const std::string& principal) {
  return principal == kAdminName    ? "admin.token"
         : principal == kMirrorName ? "mirror/token"
                                    : "apps/" + principal + "/token";
}

base::Result<std::string> token_hash_of(const Site& site, const std::string& principal) {
  if (!model::validate_table_name(principal) || !site.has(token_file(principal)))
    return base::fail(base::Code::not_found, "the site has no token for " + base::excerpt(principal) +
                                                 "; check the name, or create one with --app");
  daemon::GlobalFlags flags;
  flags.token_file = site.path(token_file(principal));
  return daemon::read_token(flags).transform(model::access::hash_token);
}

// Removes a principal's settings with this name, or all if it is empty, and the headers that are left without any.
base::Result<std::string> without_settings(const std::string& roles, const std::string& principal,
                                           const std::string& name) {
  TRY_ASSIGN(const auto settings, daemon::parse_config(roles));
  std::set<uint64_t> removed, starts;
  for (const auto& setting : settings) {
    starts.insert(setting.line);
    if (setting.sections == std::vector{principal} && (name.empty() || setting.name == name))
      removed.insert(setting.line);
  }
  if (removed.empty()) return roles;
  std::string text, header;
  uint64_t number = 0;
  bool removing = false;  // a list can continue on further lines
  for (const auto part : absl::StrSplit(roles, '\n')) {
    const auto line = std::string(part) + "\n";
    const auto words = base::trim_blanks({part.data(), part.size()});
    if (starts.contains(++number) || words.starts_with('[')) removing = removed.contains(number);
    if (words.starts_with('['))
      header = "\n" + line;
    else if (!words.empty() && (!removing || words.starts_with('#')))
      text += std::exchange(header, "") + line;
  }
  return text;
}

// The role comes first, so that a run that fails in between leaves no token without a role.
base::Status create_token(const Site& site, base::Random& random, const std::string& principal) {
  const auto token = "cantle_" + random_secret(random);
  TRY_ASSIGN(const auto roles, site.read(kRolesFile));
  TRY(site.write(kRolesFile, roles + Plan::role(principal, "token-sha256", model::access::hash_token(token))));
  return site.write(token_file(principal), token + "\n");
}

base::Status issue_client(const Site& site, const std::string& name) {
  return site.certificates().has(name) ? base::ok() : site.certificates().issue(name, {}, kCertificateValidity);
}

base::Status copy_client(const Site& site, const std::string& name, const std::string& directory, const char* as) {
  TRY(site.copy("certs/ca.pem", directory + "/ca.pem"));
  TRY(site.copy("certs/" + name + ".pem", directory + "/" + as + ".pem"));
  return site.copy("certs/" + name + ".key", directory + "/" + as + ".key");
}

}  // namespace

base::Status update_host_roles(const Site& site, const Plan& before, const Plan& plan) {
  TRY_ASSIGN(auto roles, site.read(kRolesFile));
  append_once(roles, Plan::backup_role());
  for (const auto& host : before.current_hosts())
    if (plan.hosts[host.number - 1].removed) TRY(revoke_host(site, roles, host));
  for (const auto& host : plan.current_hosts()) {
    if (host.number <= before.hosts.size()) continue;
    if (const auto issued = site.certificates().inspect(host.name()); issued && issued->hosts.empty())
      return base::fail(base::Code::conflict, "a client already has the certificate " + host.name() +
                                                  "; use another name of the host, or its IP address");
    append_once(roles, Plan::host_role(host));
  }
  return site.write(kRolesFile, roles);
}

base::Status add_admin_token(const Site& site, base::Random& random) {
  return site.has(token_file(kAdminName)) ? base::ok() : create_token(site, random, kAdminName);
}

base::Status add_mirror(const Site& site, base::Random& random) {
  TRY(issue_client(site, kMirrorName));
  TRY(site.make_directory("mirror"));
  TRY(site.write_if_missing("mirror/token", "cantle_" + random_secret(random) + "\n"));
  TRY_ASSIGN(const auto hash, token_hash_of(site, kMirrorName));
  TRY_ASSIGN(const auto roles, site.read(kRolesFile));
  if (roles.contains(hash)) return base::ok();
  auto role = Plan::mirror_role(hash);
  if (roles.contains(kMirrorRevoked)) {
    TRY_ASSIGN(role, without_settings(role, kMirrorName, "certificate"));
  }
  return site.write(kRolesFile, roles + role);
}

base::Status validate_application(const Site& site, const Plan& plan, const SetupFlags& flags) {
  std::set<std::string> taken{kCaName, kAdminName, kMirrorName, kScraperName, "servers", "anonymous", "default"};
  for (const auto& host : plan.hosts) taken.insert(host.name());
  if (!model::validate_table_name(flags.app))
    return base::fail(base::Code::usage, "--app must match [a-z][a-z0-9_-]*, not " + base::excerpt(flags.app));
  if (taken.contains(flags.app))
    return base::fail(base::Code::usage, "--app: " + flags.app + " is reserved or names a host; choose another name");
  if (split_list(flags.reads).empty() && split_list(flags.writes).empty() && !site.has("apps/" + flags.app))
    return base::fail(base::Code::usage, flags.app + " has no role; pass --reader or --writer");
  for (const auto* tables : {&flags.reads, &flags.writes})
    for (const auto& table : split_list(*tables))
      if (const auto valid = model::access::TableSet().add(table); !valid)
        return base::fail(base::Code::usage, valid.error().text);
  return base::ok();
}

base::Status add_application(const Site& site, base::Random& random, const SetupFlags& flags) {
  TRY(issue_client(site, flags.app));
  TRY_ASSIGN(auto roles, site.read(kRolesFile));
  for (const auto& table : split_list(flags.reads)) append_once(roles, Plan::role(flags.app, "reader", table));
  for (const auto& table : split_list(flags.writes)) append_once(roles, Plan::role(flags.app, "writer", table));
  TRY(site.write(kRolesFile, roles));
  TRY(site.make_directory("apps"));
  TRY(site.make_directory("apps/" + flags.app));
  if (site.has(token_file(flags.app))) return base::ok();
  if (without_settings(roles, flags.app, "token-sha256") != roles)
    std::fprintf(stderr, "zkctl: warning: earlier tokens stay valid until zkctl setup --finish-rotation %s\n",
                 flags.app.c_str());
  return create_token(site, random, flags.app);
}

base::Status revoke_principal(const Site& site, const std::string& name) {
  if (!model::validate_table_name(name) || name == kAdminName || name == "servers")
    return base::fail(base::Code::usage, "--revoke needs the name of an application, not " + base::excerpt(name));
  TRY_ASSIGN(const auto roles, site.read(kRolesFile));
  TRY_ASSIGN(const auto rest, without_settings(roles, name, ""));
  if (rest == roles)
    return base::fail(base::Code::not_found, site.path(kRolesFile) + " has no principal " + name + "; check the name");
  TRY(site.remove(name == kMirrorName ? "mirror" : "apps/" + name));
  if (const auto issued = site.certificates().inspect(name); issued && issued->hosts.empty() && !issued->is_ca)
    TRY(remove_certificate(site, name));
  // Its certificate has a role, and would regain it with the name.
  if (name == kMirrorName) return site.write(kRolesFile, rest + kMirrorRevoked);
  return site.write(kRolesFile, rest);
}

base::Status rotate_token(const Site& site, base::Random& random, const std::string& name) {
  TRY(token_hash_of(site, name));
  return create_token(site, random, name);
}

base::Status finish_rotation(const Site& site, const std::string& name) {
  TRY_ASSIGN(const auto hash, token_hash_of(site, name));
  TRY_ASSIGN(const auto roles, site.read(kRolesFile));
  TRY_ASSIGN(const auto rest, without_settings(roles, name, "token-sha256"));
  return site.write(kRolesFile, rest + Plan::role(name, "token-sha256", hash));
}

base::Status add_scraper(const Site& site, const std::string& directory) {
  TRY(issue_client(site, kScraperName));
  return copy_client(site, kScraperName, directory, "client");
}

base::Status copy_client_certificates(const Site& site) {
  if (site.has("mirror/token")) TRY(copy_client(site, kMirrorName, "mirror", "mirror"));
  TRY_ASSIGN(const auto names, site.list("apps"));
  for (const auto& name : names)
    if (site.has(token_file(name))) TRY(copy_client(site, name, "apps/" + name, "client"));
  return base::ok();
}

}  // namespace cantle::zkctl::setup
