// zkctl setup. Each step keeps what already exists, so the command can be repeated after a failure or with more hosts.
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <utility>

#include "cmd/zkctl/setup/certificates.h"
#include "cmd/zkctl/setup/commands.h"
#include "cmd/zkctl/setup/plan.h"
#include "lib/base/bytes.h"
#include "lib/daemon/config_syntax.h"
#include "lib/daemon/output_file.h"
#include "lib/daemon/text_input.h"
#include "lib/model/access/policy.h"

namespace cantle::zkctl::setup {
namespace {

constexpr unsigned kPrivateFile = 0600;

bool file_exists(const std::string& path) { return ::access(path.c_str(), F_OK) == 0; }

base::Status make_private_directory(const std::string& path) {
  if (::mkdir(path.c_str(), 0700) == 0 || errno == EEXIST) return base::ok();
  return base::fail(base::errno_error("cannot create " + path, errno));
}

base::Status write_if_missing(const std::string& path, const std::string& text) {
  return file_exists(path) ? base::ok() : daemon::replace_file(path, text, kPrivateFile);
}

base::Status copy_private(const std::string& from, const std::string& to) {
  TRY_ASSIGN(const auto text, daemon::read_text(from, daemon::kConfigBytesMax));
  return daemon::replace_file(to, text, kPrivateFile);
}

base::Result<Plan> stored_plan(const std::string& path) {
  TRY_ASSIGN(const auto text, daemon::read_text(path, daemon::kConfigBytesMax));
  auto plan = Plan::parse(text);
  return plan ? plan : base::fail(std::move(plan).error().wrap(path));
}

// The settings of the whole cluster are fixed by the first run.
base::Status apply_flags(Plan& plan, const daemon::GlobalFlags& global, const SetupFlags& flags) {
  const bool first = plan.hosts.empty();
  const auto take = [&](const char* flag, std::string& stored, const std::string& given) -> base::Status {
    if (!first && !given.empty() && given != stored)
      return base::fail(base::Code::conflict, flags.directory + " was set up with " + flag + " " + stored + ", not " +
                                                  given + "; use another directory for another cluster");
    if (!given.empty()) stored = given;
    return base::ok();
  };
  TRY(take("--coord", plan.coord, global.coord));
  TRY(take("--cluster", plan.cluster, first || global.cluster != daemon::GlobalFlags().cluster ? global.cluster : ""));
  TRY(take("--config-dir", plan.config_dir, flags.config_dir));
  TRY(take("--user", plan.user, flags.user));
  for (const auto& list : flags.hosts)
    for (const auto& host : split_list(list)) TRY(plan.add_host(host));
  return plan.validate();
}

std::string random_secret(Tool& tool) {
  std::string bytes;
  while (bytes.size() < 32) base::put_u64_be(bytes, tool.random().u64());
  return base::to_hex(bytes);
}

// Only in the first run: a new CA or password in place of a lost one would cut new hosts off from the others.
base::Status create_secrets(Tool& tool, const Plan& plan, const std::string& root,
                            const CertificateDirectory& certificates) {
  if (!certificates.has(kCaName)) TRY(certificates.create_ca(plan.cluster, kCaValidity));
  if (!certificates.has(kAdminName)) TRY(certificates.issue(kAdminName, {}, kCertificateValidity));
  if (plan.uses_zookeeper()) TRY(write_if_missing(root + "/zk.auth", "cantle:" + random_secret(tool) + "\n"));
  return write_if_missing(root + "/roles.conf", plan.first_roles());
}

// A known host gets no role again, because the operator may have revoked it.
base::Status add_host_roles(const Plan& plan, size_t known_hosts, const std::string& path) {
  TRY_ASSIGN(auto text, daemon::read_text(path, daemon::kConfigBytesMax));
  if (text.find(Plan::backup_role()) == std::string::npos) text += Plan::backup_role();
  for (size_t i = known_hosts; i < plan.hosts.size(); ++i)
    if (const auto role = Plan::host_role(plan.hosts[i]); text.find(role) == std::string::npos) text += role;
  return daemon::replace_file(path, text);
}

// The roles of a known token are left alone, because the operator may have reduced them.
base::Status add_mirror(Tool& tool, const std::string& root, const CertificateDirectory& certificates) {
  if (!certificates.has(kMirrorName)) TRY(certificates.issue(kMirrorName, {}, kCertificateValidity));
  TRY(make_private_directory(root + "/mirror"));
  daemon::GlobalFlags mirror;
  mirror.token_file = root + "/mirror/token";
  TRY(write_if_missing(mirror.token_file, "cantle_" + random_secret(tool) + "\n"));
  TRY_ASSIGN(const auto token, daemon::read_token(mirror));
  const auto hash = model::access::hash_token(token);
  TRY_ASSIGN(const auto roles, daemon::read_text(root + "/roles.conf", daemon::kConfigBytesMax));
  if (roles.find(hash) != std::string::npos) return base::ok();
  return daemon::replace_file(root + "/roles.conf", roles + Plan::mirror_role(hash));
}

base::Status copy_mirror_certificates(const std::string& directory, const CertificateDirectory& certificates) {
  TRY(copy_private(certificates.certificate_path(kCaName), directory + "/ca.pem"));
  TRY(copy_private(certificates.certificate_path(kMirrorName), directory + "/mirror.pem"));
  return copy_private(certificates.key_path(kMirrorName), directory + "/mirror.key");
}

base::Status write_host(const Plan& plan, size_t index, const std::string& root,
                        const CertificateDirectory& certificates) {
  const auto& host = plan.hosts[index];
  const auto name = host.name(), directory = root + "/hosts/" + name;
  if (!certificates.has(name)) TRY(certificates.issue(name, {host.address}, kCertificateValidity));
  TRY(make_private_directory(directory));
  TRY(write_if_missing(directory + "/cantle.conf", plan.host_config(index)));
  TRY(copy_private(certificates.certificate_path(kCaName), directory + "/ca.pem"));
  TRY(copy_private(certificates.certificate_path(name), directory + "/host.pem"));
  TRY(copy_private(certificates.key_path(name), directory + "/host.key"));
  if (plan.uses_zookeeper()) TRY(copy_private(root + "/zk.auth", directory + "/zk.auth"));
  return copy_private(root + "/roles.conf", directory + "/roles.conf");
}

}  // namespace

base::Result<int> write_setup(Tool& tool, const SetupFlags& flags) {
  const auto& root = flags.directory;
  const auto plan_path = root + "/plan";
  TRY_ASSIGN(auto plan, file_exists(plan_path) ? stored_plan(plan_path) : Plan());
  const size_t known_hosts = plan.hosts.size();
  TRY(apply_flags(plan, tool.flags(), flags));
  std::error_code error;
  const auto absolute = std::filesystem::weakly_canonical(std::filesystem::absolute(root, error), error);
  if (error) return base::fail(base::errno_error(root, error.value()));
  TRY_ASSIGN(const auto admin_config, plan.admin_config(absolute));

  const CertificateDirectory certificates(root + "/certs");
  TRY(make_private_directory(root));
  TRY(make_private_directory(root + "/hosts"));
  if (known_hosts == 0) TRY(create_secrets(tool, plan, root, certificates));
  TRY(add_host_roles(plan, known_hosts, root + "/roles.conf"));
  TRY(daemon::replace_file(plan_path, plan.text()));
  TRY(write_if_missing(root + "/admin.conf", admin_config));
  if (flags.mirror) TRY(add_mirror(tool, root, certificates));
  if (file_exists(root + "/mirror/token")) TRY(copy_mirror_certificates(root + "/mirror", certificates));
  daemon::Printer out(tool.format(), {"host", "directory", "units"});
  for (size_t i = 0; i < plan.hosts.size(); ++i) {
    TRY(write_host(plan, i, root, certificates));
    out.row({plan.hosts[i].address, root + "/hosts/" + plan.hosts[i].name(), plan.units(i)});
  }
  return daemon::kExitDone;
}

}  // namespace cantle::zkctl::setup
