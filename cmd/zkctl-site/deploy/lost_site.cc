#include "cmd/zkctl-site/deploy/lost_site.h"

#include <absl/strings/str_split.h>

#include <cstdio>

#include "cmd/zkctl-site/deploy/payload.h"
#include "cmd/zkctl-site/setup/ensemble.h"
#include "cmd/zkctl-site/setup/history.h"
#include "cmd/zkctl-site/setup/host_files.h"
#include "cmd/zkctl-site/setup/principals.h"
#include "cmd/zkctl-site/setup/rotation.h"
#include "lib/common/daemon/config_syntax.h"

namespace cantle::zkctl::setup {
namespace {

using deploy::kPlanCopyFile;
using deploy::Payload;
using deploy::Remote;
using deploy::Revision;
using deploy::Revisions;

using FilesByHost = std::map<size_t, Payload::Files>;

// `source` has the shared files, and must not be older than any other host.
base::Result<FilesByHost> fetch_hosts(const Remote& remote, const Plan& plan, Payload::Files& source,
                                      Revisions& revisions) {
  FilesByHost all;
  for (const auto& host : plan.current_hosts()) {
    auto files = remote.fetch(host, "print-files", {});
    if (!files) {
      std::fprintf(stderr, "zkctl: warning: %s; its settings are not recovered, so replace it\n",
                   files.error().text.c_str());
      continue;
    }
    const auto revision = Revision::parse((*files)["revision"]);
    for (const char* shared : {kPlanCopyFile, "roles.conf"})
      if (Revision::parse(source["revision"]) < revision && (*files)[shared] != source[shared])
        return base::fail(base::Code::conflict, "another host has newer files; pass --recover-from " + host.address);
    revisions.known.insert(revision);
    for (const char* name : {kPlanCopyFile, "revision"}) files->erase(name);
    all[host.number] = std::move(*files);
  }
  return all;
}

base::Status write_shared_files(const Site& site, base::Random& random, const Plan& plan, Payload::Files& source) {
  TRY(site.certificates().create_ca(plan.cluster, kCaValidity));
  TRY(site.certificates().issue(kAdminName, {}, kCertificateValidity));
  TRY_ASSIGN(const auto ca, site.read("certs/ca.pem"));
  TRY(site.write("certs/ca.pem", ca + source["ca.pem"]));
  TRY(site.write(kLostCaFile, source["ca.pem"]));
  for (const char* name : {"roles.conf", "zk.auth", kPeerSecretsFile})
    if (source.contains(name)) TRY(site.write(name, source[name]));
  if (plan.own_ensemble) TRY(site.write("zk-admin.auth", "admin:" + random_secret(random) + "\n"));
  TRY_ASSIGN(const auto directory, site.absolute_path());
  TRY_ASSIGN(const auto config, plan.admin_config(directory));
  return site.write("admin.conf", config);
}

base::Status write_principals(const Site& site, base::Random& random, const Plan& plan, const std::string& roles) {
  // A host that was leaving may still have had its role.
  auto before = plan;
  for (auto& host : before.hosts)
    host.removed = std::ranges::count(plan.current_hosts(), host.identity(), &Host::identity) > 0;
  TRY(update_host_roles(site, before, plan));
  TRY(add_admin_token(site, random));
  TRY(finish_rotation(site, kAdminName));
  TRY_ASSIGN(const auto settings, daemon::parse_config(roles));
  for (const auto& setting : settings) {
    if (setting.name != "token-sha256" || setting.sections.size() != 1) continue;
    SetupFlags application;
    application.app = setting.sections[0];
    if (application.app == kMirrorName)
      TRY(add_mirror(site, random));
    else if (model::validate_table_name(application.app) && !site.certificates().has(application.app))
      TRY(add_application(site, random, application));
  }
  return base::ok();
}

base::Status write_recovered_host(const Site& site, const Host& host, Payload::Files files) {
  const auto directory = Site::host_directory(host) + "/";
  if (files.contains("zoo.cfg") && site.has("zk-admin.auth")) {
    TRY_ASSIGN(const auto credentials, site.read_line("zk-admin.auth"));
    const auto admin = ensemble_admin_line(credentials);
    const deploy::Words lines = absl::StrSplit(std::exchange(files["zoo.cfg"], ""), '\n', absl::SkipEmpty());
    for (const auto& line : lines)
      if (!line.starts_with(admin.substr(0, admin.find('=')))) files["zoo.cfg"] += line + "\n";
    files["zoo.cfg"] += admin;
  }
  TRY(site.make_directory(directory));
  for (const auto& [name, text] : files) TRY(site.write(directory + name, text));
  for (const std::string suffix : {".key", ".pem"})
    if (files.contains("host.key")) TRY(site.write("certs/" + host.name() + suffix, files["host" + suffix]));
  return base::ok();
}

}  // namespace

base::Status recover_site(const Site& site, const Remote& remote, const std::string& address) {
  TRY(validate_host(address));
  if (site.has("plan") && site.has(kLostCaFile)) return base::ok();
  TRY_ASSIGN(const auto names, site.list(""));
  if (!names.empty())
    return base::fail(base::Code::exists,
                      site.path("") + " is not empty; name a new directory, or leave out --recover-from");
  TRY_ASSIGN(auto source, remote.fetch({address}, "print-files", {}));
  if (!source.contains(kPlanCopyFile))
    return base::fail(base::Code::not_found,
                      address + " has no copy of the plan; name a host that release 0.8.0 or later has deployed");
  TRY_ASSIGN(auto plan, Plan::parse(source[kPlanCopyFile]));
  TRY(plan.validate());
  plan.rotation_stages += kRotationStages - plan.rotation_stages % kRotationStages;
  Revisions revisions;
  TRY_ASSIGN(auto hosts, fetch_hosts(remote, plan, source, revisions));
  for (auto& [number, files] : hosts)
    if (files.contains(kPeerSecretsFile)) source.emplace(kPeerSecretsFile, files[kPeerSecretsFile]);

  base::SystemRandom random;
  TRY(write_shared_files(site, random, plan, source));
  TRY(site.make_directory("hosts"));
  for (const auto& [number, files] : hosts) TRY(write_recovered_host(site, plan.hosts[number - 1], files));
  TRY(write_principals(site, random, plan, source["roles.conf"]));
  TRY(write_derived_files(site, plan));
  TRY(write_revisions(site, revisions));
  return site.write("plan", plan.text());
}

}  // namespace cantle::zkctl::setup
