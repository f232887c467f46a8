#include "cmd/zkctl/setup/plan.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "cmd/zkctl/setup/certificates.h"
#include "lib/base/printable.h"
#include "lib/coord/layout.h"
#include "lib/coord/zookeeper/zk_hosts.h"
#include "lib/daemon/sockets.h"
#include "lib/daemon/text_input.h"
#include "lib/io/address.h"

namespace cantle::zkctl::setup {
namespace {

constexpr size_t kMetadataHosts = 3;

tl::unexpected<base::Error> bad_plan(std::string why) { return base::fail(base::Code::usage, std::move(why)); }

// The configuration syntax has no escapes.
base::Status check_quotable(const std::string& value) {
  if (std::ranges::none_of(value, [](unsigned char c) { return c < ' ' || c == '"'; })) return base::ok();
  return bad_plan(base::excerpt(value) + " cannot be written to a configuration file; avoid quotes and line breaks");
}

std::string setting(const char* name, const std::string& value) { return name + (" = \"" + value + "\"\n"); }

std::string server_section(const char* program, const Host& host, uint16_t port) {
  io::Address address;
  address.host = host.address;
  address.port = port;
  const auto advertised = to_string(address);
  // A name may resolve to a loopback address on its own host.
  const auto listen = io::is_numeric_host(host.address) ? advertised : ":" + std::to_string(port);
  return std::string("\n[") + program + "]\n" + setting("listen", listen) + setting("advertise", advertised) +
         (host.rack.empty() ? "" : setting("rack", host.rack));
}

}  // namespace

std::string Host::name() const {
  if (address.find(':') == std::string::npos) return address;
  auto name = "ip6-" + address;
  std::ranges::replace(name, ':', '-');
  return name;
}

base::Status Plan::add_host(const std::string& argument) {
  const size_t equals = argument.find('=');
  Host host{argument.substr(0, equals), equals == std::string::npos ? "" : argument.substr(equals + 1)};
  for (auto* part : {&host.address, &host.rack}) *part = std::string(daemon::trim_blanks(*part));
  if (host.address.find_first_of(" \t\n") != std::string::npos ||
      host.rack.find('=', host.rack.find(' ')) != std::string::npos)
    return bad_plan(base::excerpt(argument) + " is not one host; separate hosts with commas, or remove the quotes");
  for (auto& c : host.address) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  TRY(validate_host(host.address));
  TRY(check_quotable(host.rack));
  if (host.name() == kCaName || host.name() == kAdminName || host.name() == kMirrorName ||
      !model::validate_server_id(host.name()))
    return bad_plan("cannot name a certificate after host " + host.address + "; use another name or its IP address");
  const auto known = std::ranges::find(hosts, host.address, &Host::address);
  if (known != hosts.end() && !host.rack.empty() && host.rack != known->rack)
    return bad_plan("host " + host.address + " was set up with another rack; change it in the host's cantle.conf");
  if (known == hosts.end()) hosts.push_back(std::move(host));
  return base::ok();
}

base::Status Plan::validate() const {
  if (hosts.empty()) return bad_plan("a new cluster needs at least one host");
  for (const auto* value : {&coord, &config_dir, &user}) TRY(check_quotable(*value));
  if (const auto valid = cantle::coord::validate_cluster_name(cluster); !valid) return bad_plan(valid.error().text);
  if (!config_dir.starts_with('/')) return bad_plan("--config-dir must be an absolute path");
  if (uses_zookeeper()) {
    const auto target =
        cantle::coord::zk::parse_target(std::string_view(coord).substr(std::string_view("zk://").size()));
    return target ? base::ok() : bad_plan("--coord: " + target.error().text);
  }
  if (coord.starts_with("file:///") && hosts.size() == 1) return base::ok();
  return bad_plan("--coord must be zk://HOST:PORT,... or, for a single host, file:///DIRECTORY");
}

std::string Plan::units(size_t host) const {
  const auto n = std::to_string(host + 1);
  const auto storage = "partd@p" + n + " replpush@p" + n;
  return host < kMetadataHosts ? "mdserver@m" + n + " " + storage + " routegen-watch splitter-auto" : storage;
}

std::string Plan::host_config(size_t host) const {
  auto text = "# Settings for " + hosts[host].address + "; see cantle.conf(5).\n# systemd units: " + units(host) +
              "\n" + setting("coord", coord) + setting("cluster", cluster);
  if (uses_zookeeper()) text += setting("coord-auth-file", config_dir + "/zk.auth");
  text += setting("roles-file", config_dir + "/roles.conf") + setting("tls-ca", config_dir + "/ca.pem") +
          setting("tls-cert", config_dir + "/host.pem") + setting("tls-key", config_dir + "/host.key");
  if (host < kMetadataHosts) text += server_section("mdserver", hosts[host], daemon::kPortMdserver);
  return text + server_section("partd", hosts[host], daemon::kPortPartd);
}

base::Result<std::string> Plan::admin_config(const std::string& directory) const {
  TRY(check_quotable(directory));
  const CertificateDirectory certificates(directory + "/certs");
  return "# Settings for the tools, with the administrator's certificate.\n" + setting("coord", coord) +
         setting("cluster", cluster) + (uses_zookeeper() ? setting("coord-auth-file", directory + "/zk.auth") : "") +
         setting("roles-file", directory + "/roles.conf") + setting("tls-ca", certificates.certificate_path(kCaName)) +
         setting("tls-cert", certificates.certificate_path(kAdminName)) +
         setting("tls-key", certificates.key_path(kAdminName));
}

std::string Plan::first_roles() const {
  return "# Principals and their roles; see cantle-security(7).\n[admin]\n" + setting("certificate", kAdminName) +
         "operator = true\n" + setting("writer", "*") + "\n[servers]\n" + setting("user", user) + "server = true\n";
}

std::string Plan::host_role(const Host& host) { return "\n[servers]\n" + setting("certificate", host.name()); }

// The backup and archive units run with their host's identity, which can already read every record.
std::string Plan::backup_role() { return "\n[servers]\n" + setting("reader", "*"); }

// The token is for Unix sockets, where the mirror's user would identify it as a server.
std::string Plan::mirror_role(const std::string& token_hash) {
  return std::string("\n[") + kMirrorName + "]\n" + setting("certificate", kMirrorName) +
         setting("token-sha256", token_hash) + "operator = true\n" + setting("writer", "*");
}

std::string Plan::text() const {
  cantle::coord::Lines lines;
  lines.add("coord", coord).add("cluster", cluster).add("config-dir", config_dir).add("user", user);
  for (size_t i = 0; i < hosts.size(); ++i)
    lines.add("host" + std::to_string(i + 1), hosts[i].address + (hosts[i].rack.empty() ? "" : "=") + hosts[i].rack);
  return lines.text();
}

base::Result<Plan> Plan::parse(std::string_view text) {
  const auto lines = cantle::coord::Lines::parse(text);
  Plan plan;
  TRY_ASSIGN(plan.coord, lines.need("coord"));
  TRY_ASSIGN(plan.cluster, lines.need("cluster"));
  TRY_ASSIGN(plan.config_dir, lines.need("config-dir"));
  TRY_ASSIGN(plan.user, lines.need("user"));
  for (size_t n = 1; const auto* host = lines.find("host" + std::to_string(n)); ++n) TRY(plan.add_host(*host));
  if (std::ranges::count(text, '\n') != std::ranges::count(plan.text(), '\n'))
    return bad_plan("a line was added or removed; undo that, because the hosts' numbers are their server IDs");
  return plan;
}

}  // namespace cantle::zkctl::setup
