#include "cmd/zkctl-site/deploy/payload.h"

#include <absl/strings/str_split.h>

#include <cstdlib>
#include <utility>

#include <absl/strings/ascii.h>
#include <absl/strings/numbers.h>
#include <absl/strings/str_replace.h>
#include <openssl/pem.h>
#include <algorithm>
#include <array>
#include <memory>
#include "cmd/zkctl-site/deploy/host_script.h"
#include "cmd/zkctl-site/deploy/logic/storage.h"
#include "cmd/zkctl-site/deploy/logic/zookeeper_address.h"
#include "cmd/zkctl-site/deploy/process.h"
#include "cmd/zkctl-site/setup/ensemble.h"
#include "cmd/zkctl-site/setup/history.h"
#include "cmd/zkctl-site/setup/instances.h"
#include "cmd/zkctl-site/setup/rotation.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"
#include "lib/common/coord/zookeeper/zk_hosts.h"
#include "lib/common/daemon/access/access_control.h"
#include "lib/common/daemon/access/roles_file.h"
#include "lib/common/daemon/config_syntax.h"
#include "lib/common/daemon/text_input.h"
#include "lib/common/io/address.h"
#include "lib/common/io/tls.h"
#include "lib/common/model/access/policy.h"
#include "lib/control/zkctl/command_line.h"

namespace cantle::deploy {
namespace {

using zkctl::setup::Site;

using Names = std::set<std::string>;

constexpr const char* kHostConfigDir = "/etc/cantle/";

base::Status check_setting(const std::string& name, const std::string& value, Names& paths) {
  static const Names kAddresses{"listen",          "advertise",      "cluster-listen", "cluster-replica-listen",
                                "sentinel-listen", "replica-listen", "metrics-listen", "endpoints"};
  static const Names kFiles{"tls-ca",    "tls-cert", "tls-key",    "https-cert", "https-key",
                            "resp-cert", "resp-key", "token-file", "roles-file", "coord-auth-file"};
  if (value.empty()) return base::ok();
  if (kFiles.contains(name)) paths.insert(value);
  for (const auto& address : kAddresses.contains(name) ? zkctl::split_list(value) : Words())
    TRY(io::parse_address(address));
  if (name != "coord") return base::ok();
  daemon::GlobalFlags flags;
  flags.coord = value;
  TRY(daemon::need_coord(flags));
  if (coord::zk::is_zookeeper_url(value)) TRY(coord::zk::parse_url(value));
  return base::ok();
}

// ZooKeeper reads Java properties, in which a comment after a value is part of it.
base::Status check_property(const std::string& name, const std::string& value) {
  static const Names kNumbers{"tickTime",
                              "syncLimit",
                              "initLimit",
                              "minSessionTimeout",
                              "maxSessionTimeout",
                              "maxClientCnxns",
                              "snapCount",
                              "autopurge.purgeInterval",
                              "autopurge.snapRetainCount"};
  static const Names kFlags{"standaloneEnabled", "reconfigEnabled", "quorumListenOnAllIPs", "syncEnabled", "sslQuorum"};
  const auto refuse = [&](const char* kind) {
    return base::fail(base::Code::invalid,
                      name + " must be " + kind + ", not " + base::excerpt(value) + "; a comment needs its own line");
  };
  if (int32_t number = 0; kNumbers.contains(name) && !absl::SimpleAtoi(value, &number)) return refuse("a number");
  if (const auto flag = absl::AsciiStrToLower(value); kFlags.contains(name) && flag != "true" && flag != "false")
    return refuse("true or false");
  if (name.starts_with("server."))
    return base::fail(base::Code::invalid, "the members come from zkctl setup; delete " + base::excerpt(name));
  return base::ok();
}

base::Status at_line(size_t line, base::Status status) {
  return status ? status : base::fail(std::move(status).error().wrap("line " + std::to_string(line)));
}

base::Status check_file_text(const std::string& file, const std::string& text, Names& paths) {
  if (file == "cantle.conf") {
    TRY_ASSIGN(const auto settings, daemon::parse_config(text));
    for (const auto& setting : settings)
      for (const auto& value : setting.values) TRY(at_line(setting.line, check_setting(setting.name, value, paths)));
  }
  if (file == zkctl::setup::kZooKeeperAddressFile &&
      !io::is_numeric_host(std::string(absl::StripAsciiWhitespace(text))))
    return base::fail(base::Code::invalid, "it must hold one IP address and nothing else, not " + base::excerpt(text));
  size_t number = 0;
  for (const auto line : absl::StrSplit(text, '\n')) {
    const std::pair<std::string, std::string> parts = absl::StrSplit(line, absl::MaxSplits('=', 1));
    const std::string name(base::trim_blanks(parts.first)), value(base::trim_blanks(parts.second));
    ++number;
    if (file == "zoo.cfg") TRY(at_line(number, check_property(name, value)));
    if (!file.ends_with(".env") || !name.starts_with("CANTLE_") || value.ends_with('\\')) continue;
    const auto setting = absl::AsciiStrToLower(absl::StrReplaceAll(name, {{"CANTLE_", ""}, {"_", "-"}}));
    TRY(at_line(number, check_setting(setting, absl::StrReplaceAll(value, {{"\"", ""}, {"'", ""}}), paths)));
  }
  return base::ok();
}

// OpenSSL loads more kinds of key than Java's TLS 1.3 accepts, for example Ed448 and secp256k1.
base::Status check_key_suits_zookeeper(const std::string& path) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> file(BIO_new_file(path.c_str(), "r"), BIO_free);
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(
      file ? PEM_read_bio_PrivateKey(file.get(), nullptr, nullptr, nullptr) : nullptr, EVP_PKEY_free);
  if (!key) return base::fail(base::Code::invalid, "cannot read host.key; it must be an unencrypted PEM private key");
  std::array<char, 64> curve{};
  const bool has_curve = EVP_PKEY_is_a(key.get(), "EC") == 1 &&
                         EVP_PKEY_get_group_name(key.get(), curve.data(), curve.size(), nullptr) == 1;
  const std::string kind = has_curve ? curve.data() : EVP_PKEY_get0_type_name(key.get());
  if (Names{"RSA", "RSA-PSS", "ED25519", "prime256v1", "secp384r1", "secp521r1"}.contains(kind)) return base::ok();
  return base::fail(base::Code::invalid, "host.key is of type " + kind +
                                             ", which ZooKeeper cannot use; use RSA, Ed25519, P-256, P-384 or P-521");
}

// Only for a host that identifies itself as zkctl setup arranged.
base::Status check_credentials(const std::string& directory, const zkctl::setup::Host& host,
                               const Payload::Files& files, const model::access::Policy& roles) {
  const auto setting = [&](const char* name) {
    return zkctl::setup::config_values(files.at("cantle.conf"), "partd", name);
  };
  daemon::GlobalFlags flags;
  if (files.contains("zk.auth")) flags.coord_auth_file = directory + "/zk.auth";
  TRY(daemon::read_coord_auth(flags));
  if (setting("tls-cert") != Words{kHostConfigDir + std::string("host.pem")}) return base::ok();
  TRY_ASSIGN(const auto tls, io::Tls::load({directory + "/ca.pem", directory + "/host.pem", directory + "/host.key"}));
  const auto uses_tls = [](const std::string& url) { return url.starts_with("zks://"); };
  if (files.contains("zk.tls") || std::ranges::any_of(setting("coord"), uses_tls))
    TRY(check_key_suits_zookeeper(directory + "/host.key"));
  for (const auto& advertised : setting("advertise"))
    if (const auto address = io::parse_address(advertised); address && !io::is_wildcard(*address))
      TRY(tls->serve_as(address->host));
  const auto principal = roles.identify({.certificate = host.identity()});
  if (principal->is_server || principal->permissive || !setting("token-file").empty()) return base::ok();
  return base::fail(base::Code::invalid, "roles.conf would lock this host out; give the certificate " +
                                             host.identity() + " the server role, or use zkctl setup --remove");
}

// Finds what would keep a host's daemons from starting or from working together, before any host gets the files.
//
// The host also has its own programs parse cantle.conf, because they may be of another release.
// Returns the paths that must already exist on the host.
base::Result<Words> check_host_files(const zkctl::setup::Site& site, const zkctl::setup::Host& host,
                                     const Payload::Files& files, const model::access::Policy& roles) {
  const auto directory = site.path(zkctl::setup::Site::host_directory(host));
  Names paths;
  for (const auto& [name, text] : files)
    if (const auto checked = check_file_text(name, text, paths); !checked)
      return base::fail(base::Code::condition_failed, directory + "/" + name + ": " + checked.error().text);
  if (const auto checked = check_credentials(directory, host, files, roles); !checked)
    return base::fail(base::Code::condition_failed, directory + ": " + checked.error().text);
  for (const auto& file : files) paths.erase(kHostConfigDir + file.first);
  for (const auto& server : host.layout.current())
    if (server.disk != zkctl::setup::kDefaultDisk) paths.insert(server.disk);
  return Words(paths.begin(), paths.end());
}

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
