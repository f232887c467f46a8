#include "cmd/zkctl-site/deploy/payload.h"

#include <absl/strings/str_split.h>

#include <cstdlib>
#include <utility>

#include "cmd/zkctl-site/deploy/file_checks.h"
#include "cmd/zkctl-site/deploy/host_script.h"
#include "cmd/zkctl-site/deploy/logic/storage.h"
#include "cmd/zkctl-site/deploy/logic/zookeeper_address.h"
#include "cmd/zkctl-site/deploy/process.h"
#include "cmd/zkctl-site/setup/ensemble.h"
#include "cmd/zkctl-site/setup/history.h"
#include "cmd/zkctl-site/setup/instances.h"
#include "cmd/zkctl-site/setup/rotation.h"
#include "lib/common/base/bytes.h"
#include "lib/common/daemon/access/roles_file.h"
#include "lib/common/daemon/text_input.h"

namespace cantle::deploy {
namespace {

using zkctl::setup::Site;

constexpr size_t kPackageBytesMax = size_t{1} << 30;

base::Result<Payload::Files> read_host_files(const Site& site, const zkctl::setup::Plan& plan,
                                             const zkctl::setup::Host& host) {
  const auto directory = Site::host_directory(host) + "/";
  Payload::Files files;
  TRY_ASSIGN(const auto names, site.list(directory));
  for (const auto& name : names) {
    TRY_ASSIGN(files[name], site.read(directory + name));
  }
  TRY(site.read(directory + "cantle.conf"));
  TRY(site.read_config(directory + "cantle.conf"));
  for (const auto& [name, original] : Site::host_copies(plan, host)) {
    TRY_ASSIGN(const auto text, site.read(original));
    if (files[name] != text)
      return base::fail(base::Code::conflict, site.path(directory + name) + " differs from " + site.path(original) +
                                                  "; run zkctl setup on the directory first");
  }
  // These follow from cantle.conf, which may have been edited since zkctl setup.
  for (const auto& [name, text] : zkctl::setup::drop_ins(plan, host, files["cantle.conf"])) files[name] = text;
  // These carry this release's fixes, also if zkctl setup has not run since the upgrade.
  if (files.contains("zoo.sh")) {
    files["zoo.sh"] = zookeeper_script();
    files["cantle-zookeeper.service"] = zkctl::setup::ensemble_unit(plan, host);
  }
  files[kPlanCopyFile] = plan.text();
  return files;
}

base::Status read_package(Payload& payload, const std::string& path) {
  TRY_ASSIGN(auto input, daemon::TextInput::open(path, "binary"));
  TRY_ASSIGN(payload.package, input.read_all(kPackageBytesMax));
  TRY_ASSIGN(const auto shown,
             run_process({"dpkg-deb", "--show", "--showformat=${Package} ${Architecture}", "/dev/stdin"},
                         payload.package, std::chrono::minutes(1)));
  const std::pair<std::string, std::string> fields = absl::StrSplit(shown.output, ' ');
  if (fields.first != "cantle")
    return base::fail(base::Code::usage, "--package must be the cantle_*.deb from make deb, not " + path +
                                             (shown.status == 0 ? "" : " (" + shown.message + ")"));
  TRY_ASSIGN(const auto control,
             run_process({"dpkg-deb", "--field", "/dev/stdin"}, payload.package, std::chrono::minutes(1)));
  if (control.status != 0) return base::fail(base::Code::io_error, "cannot read " + path + ": " + control.message);
  payload.package_control = control.output;
  constexpr std::string_view kSizeField = "\nInstalled-Size:";  // in KiB
  if (const size_t at = control.output.find(kSizeField); at != std::string::npos)
    payload.package_mib = std::strtoul(&control.output[at + kSizeField.size()], nullptr, 10) / 1024 + 1;
  payload.package_architecture = fields.second;
  payload.package_hash = base::sha256_hex(payload.package);
  return base::ok();
}

void add_zookeeper_files(const State& state, const HostState& host, Payload::Files& files) {
  if (const auto address = choose_zookeeper_address(state, host).address; !address.empty())
    files[zkctl::setup::kZooKeeperAddressFile] = address + "\n";
  files.erase(zkctl::setup::kZooKeeperMountFile);  // deploy --recover-from copies it into the directory
  if (const auto mount = zookeeper_mount(host); !mount.empty()) files[zkctl::setup::kZooKeeperMountFile] = mount + "\n";
}

}  // namespace

base::Result<Payload> Payload::load(const Site& site, const std::string& package_path) {
  Payload payload;
  TRY_ASSIGN(payload.plan, site.read_plan());
  TRY(payload.plan.validate());
  const zkctl::setup::Plan defaults;
  if (payload.plan.config_dir != defaults.config_dir || payload.plan.user != defaults.user)
    return base::fail(base::Code::usage,
                      "the packaged units need the default --config-dir and --user; install this "
                      "site's files as described in cantle-install(7)");
  TRY_ASSIGN(payload.roles, site.read("roles.conf"));
  // The hosts' users need not exist on this machine.
  auto policy = daemon::parse_roles(payload.roles, [](const std::string& user) { return base::crc32c(user); });
  if (!policy) return base::fail(std::move(policy).error().wrap(site.path("roles.conf")));
  payload.roles_checksum = policy->checksum;
  TRY_ASSIGN(payload.zookeeper_credentials, payload.plan.own_ensemble ? site.read_line("zk-admin.auth") : "");
  for (const auto& host : payload.plan.current_hosts()) {
    TRY_ASSIGN(payload.host_files[host.number], read_host_files(site, payload.plan, host));
    TRY_ASSIGN(payload.needed_paths[host.number],
               check_host_files(site, host, payload.host_files[host.number], *policy));
  }
  TRY_ASSIGN(payload.revisions, zkctl::setup::read_revisions(site));
  payload.old_passwords = zkctl::setup::has_old_passwords(site, payload.plan);
  payload.old_ca = site.has(zkctl::setup::kLostCaFile);
  if (!package_path.empty()) TRY(read_package(payload, package_path));
  return payload;
}

Payload::Files Payload::files_for(size_t host, const State& state) const {
  auto files = host_files.contains(host) ? host_files.at(host) : Files{{"roles.conf", roles}};
  for (const auto& found : state.hosts)
    if (found.number == host && found.waits_for_address) add_zookeeper_files(state, found, files);
  for (const auto& leaving : state.leaving)
    if (state.keeps_role(leaving)) files["roles.conf"] += zkctl::setup::Plan::host_role(plan.hosts[leaving.number - 1]);
  return files;
}

}  // namespace cantle::deploy
