#include "cmd/zkctl/setup/principals.h"

#include <algorithm>
#include <filesystem>
#include <set>

#include "lib/base/bytes.h"
#include "lib/base/printable.h"
#include "lib/daemon/config_syntax.h"
#include "lib/model/access/policy.h"

namespace cantle::zkctl::setup {
namespace {

constexpr const char* kRolesFile = "roles.conf";

void append_once(std::string& text, const std::string& role) {
  if (text.find(role) == std::string::npos) text += role;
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
    if (line.name == "certificate" && std::ranges::count(line.values, host.name()) > 0)
      return base::fail(base::Code::conflict, site.path(kRolesFile) + " was edited and still lists the certificate " +
                                                  host.name() + "; delete it there and repeat this command");
  return base::ok();
}

// The role comes first, so that a run that fails in between leaves no token without a role.
base::Status create_token(const Site& site, base::Random& random, const std::string& principal,
                          const std::string& file) {
  if (site.has(file)) return base::ok();
  const auto token = "cantle_" + random_secret(random);
  TRY_ASSIGN(const auto roles, site.read(kRolesFile));
  TRY(site.write(kRolesFile, roles + Plan::role(principal, "token-sha256", model::access::hash_token(token))));
  return site.write(file, token + "\n");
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

std::string random_secret(base::Random& random) {
  std::string bytes;
  while (bytes.size() < 32) base::put_u64_be(bytes, random.u64());
  return base::to_hex(bytes);
}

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
  return create_token(site, random, kAdminName, "admin.token");
}

base::Status add_mirror(const Site& site, base::Random& random) {
  TRY(issue_client(site, kMirrorName));
  TRY(site.make_directory("mirror"));
  TRY(site.write_if_missing("mirror/token", "cantle_" + random_secret(random) + "\n"));
  daemon::GlobalFlags mirror;
  mirror.token_file = site.path("mirror/token");
  TRY_ASSIGN(const auto token, daemon::read_token(mirror));
  const auto hash = model::access::hash_token(token);
  TRY_ASSIGN(const auto roles, site.read(kRolesFile));
  if (roles.find(hash) != std::string::npos) return base::ok();
  return site.write(kRolesFile, roles + Plan::mirror_role(hash));
}

base::Status validate_application(const Site& site, const Plan& plan, const SetupFlags& flags) {
  std::set<std::string> taken{kCaName, kAdminName, kMirrorName, "servers", "anonymous", "default"};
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
  return create_token(site, random, flags.app, "apps/" + flags.app + "/token");
}

base::Status copy_client_certificates(const Site& site) {
  if (site.has("mirror/token")) TRY(copy_client(site, kMirrorName, "mirror", "mirror"));
  if (!site.has("apps")) return base::ok();
  std::error_code error;
  for (std::filesystem::directory_iterator it(site.path("apps"), error), end; !error && it != end; it.increment(error))
    if (const std::string name = it->path().filename(); site.has("apps/" + name + "/token"))
      TRY(copy_client(site, name, "apps/" + name, "client"));
  return error ? base::fail(base::errno_error("cannot list " + site.path("apps"), error.value())) : base::ok();
}

}  // namespace cantle::zkctl::setup
