#include "cmd/zkctl-site/setup/plan.h"

#include <absl/strings/str_join.h>
#include <absl/strings/str_replace.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <set>
#include <utility>

#include "cmd/zkctl-site/setup/certificates.h"
#include "cmd/zkctl-site/setup/ensemble.h"
#include "cmd/zkctl-site/setup/rotation.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"
#include "lib/common/coord/layout.h"
#include "lib/common/coord/zookeeper/zk_hosts.h"
#include "lib/common/daemon/config_syntax.h"
#include "lib/common/daemon/sockets.h"
#include "lib/common/io/address.h"

namespace cantle::zkctl::setup {
namespace {

constexpr size_t kMetadataHosts = 3;
constexpr std::array kPlanCounts{
    std::pair{"zookeeper-tls", &Plan::tls_stage}, std::pair{"rotation-stages", &Plan::rotation_stages},
    std::pair{"revoked-hosts", &Plan::revoked_hosts}, std::pair{"earlier-clusters", &Plan::earlier_clusters}};
constexpr std::array<std::pair<const char*, uint16_t>, 7> kMetricsPorts{{{"mdserver", 7500},
                                                                         {"partd", 7510},
                                                                         {"replpush", 7520},
                                                                         {"splitter", 7530},
                                                                         {"routegen", 7540},
                                                                         {"httpgate", 7550},
                                                                         {"respgate", 7560}}};

std::unexpected<base::Error> bad_plan(std::string why) { return base::fail(base::Code::usage, std::move(why)); }

// The configuration syntax has no escapes.
base::Status check_quotable(const std::string& value) {
  if (std::ranges::none_of(value, [](unsigned char c) { return c < ' ' || c == '"'; })) return base::ok();
  return bad_plan(base::excerpt(value) + " cannot be written to a configuration file; avoid quotes and line breaks");
}

std::string setting(const char* name, const std::string& value) { return name + (" = \"" + value + "\"\n"); }

// A name may resolve to a loopback address on its own host.
std::string listen_address(const Host& host, uint16_t port) {
  return io::is_numeric_host(host.address) ? host.endpoint(port) : "[::]:" + std::to_string(port);
}

std::string listen_section(const char* program, const Host& host, uint16_t port) {
  return std::string("\n[") + program + "]\n" + setting("listen", listen_address(host, port));
}

std::string discovery_settings(const Host& host) {
  constexpr uint16_t kPortRespCluster = 7379, kPortRespReplica = 8379, kPortClusterReplica = 9379,
                     kPortSentinel = 26379;
  return setting("announce", host.address) + setting("cluster-listen", listen_address(host, kPortRespCluster)) +
         setting("sentinel-listen", listen_address(host, kPortSentinel)) +
         setting("replica-listen", listen_address(host, kPortRespReplica)) +
         setting("cluster-replica-listen", listen_address(host, kPortClusterReplica));
}

std::string server_section(const char* program, const Host& host, uint16_t port) {
  return listen_section(program, host, port) + setting("advertise", host.endpoint(port)) +
         (host.rack.empty() ? "" : setting("rack", host.rack));
}

// Returns 0 if the setting is absent.
uint64_t line_of(const std::string& config, const std::vector<std::string>& sections, const char* name) {
  for (const auto& line : daemon::parse_config(config).value_or(std::vector<daemon::ConfigLine>()))
    if (line.sections == sections && line.name == name) return line.line;
  return 0;
}

void replace_line(std::string& text, size_t begin, const std::string& lines) {
  text.replace(begin, std::min(text.find('\n', begin), text.size()) + 1 - begin, lines);
}

// 0.8.0 and 0.9.0 wrote these lines for what is now the default.
std::string without_old_settings(std::string config) {
  for (const char* line : {"\nprofile = 1\n", "\nzkctl.scale-out = true\n"})
    absl::StrReplaceAll({{line, "\n"}}, &config);
  return config;
}

// The endpoints need a client certificate, as the servers' own ports do, so they listen on the same addresses.
void add_metrics(std::string& config, const Host& host, const std::vector<std::string>& units) {
  if (line_of(config, {}, "metrics-listen") != 0) return;
  for (const auto& entry : kMetricsPorts) {
    const std::string program = entry.first, header = "\n[" + program + "]\n";
    const auto runs_it = [&](const std::string& unit) { return unit.starts_with(program); };
    if (std::ranges::none_of(units, runs_it) || line_of(config, {program}, "metrics-listen") != 0) continue;
    if (!config.contains(header)) config += header;
    config.insert(config.find(header) + header.size(), setting("metrics-listen", listen_address(host, entry.second)));
  }
}

base::Result<Host> parse_host(const std::string& argument) {
  const size_t equals = argument.find('=');
  Host host{argument.substr(0, equals), equals == std::string::npos ? "" : argument.substr(equals + 1)};
  for (auto* part : {&host.address, &host.rack}) *part = std::string(base::trim_blanks(*part));
  if (host.address.find_first_of(" \t\n") != std::string::npos ||
      host.rack.find('=', host.rack.find(' ')) != std::string::npos)
    return bad_plan(base::excerpt(argument) + " is not one host; separate hosts with commas, or remove the quotes");
  for (auto& c : host.address) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  TRY(validate_host(host.address));
  TRY(check_quotable(host.rack));
  if (host.name() == kCaName || host.name() == kAdminName || host.name() == kMirrorName ||
      host.name() == kScraperName || !model::validate_server_id(host.name()))
    return bad_plan("cannot name a certificate after host " + host.address + "; use another name or its IP address");
  return host;
}

Host numbered(Host host, size_t index) {
  host.metadata |= host.number == 0 && index < kMetadataHosts;
  host.number = index + 1;
  return host;
}

Host* find_current(std::vector<Host>& hosts, const std::string& address) {
  const auto found = std::ranges::find_if(hosts, [&](const Host& h) { return !h.removed && h.address == address; });
  return found == hosts.end() ? nullptr : &*found;
}

}  // namespace

std::string Host::name() const {
  if (!address.contains(':')) return address;
  auto name = "ip6-" + address;
  std::ranges::replace(name, ':', '-');
  return name;
}

// No host name has an underscore, and no application's name starts with a digit.
std::string Host::identity() const {
  constexpr size_t kNameMax = 63;
  return reuses_address ? (std::to_string(number) + "_" + name()).substr(0, kNameMax) : name();
}

std::string Host::endpoint(uint16_t port) const {
  io::Address result;
  result.host = address;
  result.port = port;
  return to_string(result);
}

bool Plan::uses_zookeeper() const { return cantle::coord::zk::is_zookeeper_url(coord); }

bool Plan::has_plaintext_foreign_ensemble() const {
  const auto target = cantle::coord::zk::parse_url(coord);
  return !own_ensemble && target && !target->tls && std::ranges::any_of(target->servers, [](const auto& server) {
    return server.first != "localhost" && !io::is_loopback({.host = server.first, .path = {}});
  });
}

// A stage cannot be undone, so it must raise permanent_changes(). It counts as a whole rotation, so that it does not
// look like a rotation in progress.
void Plan::set_tls_stage(size_t stage) {
  tls_stage = stage;
  rotation_stages += kRotationStages;
  assign_servers();
}

std::vector<Host> Plan::current_hosts() const {
  auto current = hosts;
  std::erase_if(current, [](const Host& host) { return host.removed; });
  return current;
}

base::Status Plan::add_host(const std::string& argument) {
  TRY_ASSIGN(auto host, parse_host(argument));
  const auto* known = find_current(hosts, host.address);
  if (known != nullptr && !host.rack.empty() && host.rack != known->rack)
    return bad_plan("host " + host.address + " was set up with another rack; change it in the host's cantle.conf");
  if (known != nullptr) return base::ok();
  host.reuses_address = std::ranges::count(hosts, host.address, &Host::address) > 0;
  if (!hosts.empty()) host.layout = hosts.back().layout.for_new_host();
  hosts.push_back(numbered(std::move(host), hosts.size()));
  return base::ok();
}

base::Status Plan::remove_host(const std::string& address) {
  TRY_ASSIGN(const auto named, parse_host(address));
  if (std::ranges::count(hosts, named.address, &Host::address) == 0)
    return base::fail(base::Code::not_found, "the site has no host " + named.address + "; check the name");
  if (auto* host = find_current(hosts, named.address)) host->removed = true;
  return base::ok();
}

base::Status Plan::replace_host(const std::string& address, const std::string& argument) {
  TRY_ASSIGN(auto old, parse_host(address));
  TRY_ASSIGN(const auto named, parse_host(argument));
  if (const auto* current = find_current(hosts, old.address)) old = *current;
  TRY(remove_host(address));
  const bool is_new = find_current(hosts, named.address) == nullptr;
  TRY(add_host(argument));
  auto* successor = find_current(hosts, named.address);
  if (is_new && named.rack.empty()) successor->rack = old.rack;
  if (is_new) successor->layout = old.layout.for_new_host();
  successor->metadata |= old.metadata;
  if (backup == old.address) backup = named.address;
  return base::ok();
}

base::Result<Host*> Plan::find_host(const std::string& argument) {
  TRY_ASSIGN(const auto named, parse_host(argument));
  if (auto* host = find_current(hosts, named.address)) return host;
  return base::fail(base::Code::not_found, "the site has no host " + named.address + "; check the name");
}

base::Status Plan::set_backup(const std::string& address) {
  TRY_ASSIGN(const auto host, parse_host(address));
  backup = host.address;
  return base::ok();
}

void Plan::assign_servers() {
  std::multiset<std::string> racks;
  for (const auto& host : current_hosts())
    if (host.metadata) racks.insert(host.rack);
  for (size_t sharing = 0; sharing < kMetadataHosts; ++sharing)
    for (auto& host : hosts) {
      if (host.removed || host.metadata || racks.size() >= kMetadataHosts || racks.count(host.rack) > sharing) continue;
      host.metadata = true;
      racks.insert(host.rack);
    }
  std::string servers;
  for (const auto& host : current_hosts())
    if (host.metadata) servers += (servers.empty() ? "" : ",") + host.endpoint(kPortZooKeeper);
  if (own_ensemble) coord = (tls_stage >= deploy::kTlsUsed ? "zks://" : "zk://") + servers;
}

base::Status Plan::validate() const {
  if (current_hosts().empty()) return bad_plan("a cluster needs at least one host");
  if (!backup.empty() && std::ranges::count(current_hosts(), backup, &Host::address) == 0)
    return bad_plan("the backup host " + backup + " would not be in the cluster; name another with --backup");
  for (const auto& host : hosts) TRY(host.layout.validate());
  for (const auto& name : names) TRY(validate_host(name));
  for (const auto* value : {&coord, &config_dir, &user}) TRY(check_quotable(*value));
  if (const auto valid = cantle::coord::validate_cluster_name(cluster); !valid) return bad_plan(valid.error().text);
  if (!config_dir.starts_with('/')) return bad_plan("--config-dir must be an absolute path");
  if (uses_zookeeper()) {
    const auto target = cantle::coord::zk::parse_url(coord);
    return target ? base::ok() : bad_plan("--coord: " + target.error().text);
  }
  if (coord.starts_with("file:///") && hosts.size() == 1) return base::ok();
  if (coord.starts_with("file:///"))
    return bad_plan("a file:// coordination service serves a single host; use --zookeeper to run ZooKeeper instead");
  return bad_plan("--coord must be zks://HOST:PORT,... or, for a single host, file:///DIRECTORY");
}

size_t Plan::permanent_changes() const {
  size_t count = rotation_stages + earlier_clusters + size_t{own_ensemble};
  for (const auto& host : hosts)
    count += size_t{host.removed} + 2 * host.layout.servers.size() - host.layout.current().size();
  return count;
}

std::vector<std::string> Plan::unit_names(const Host& host) const {
  const auto n = std::to_string(host.number);
  std::vector<std::string> list;
  if (host.metadata && own_ensemble) list.emplace_back("cantle-zookeeper");
  if (host.metadata) list.push_back("mdserver@m" + n);
  for (const auto& server : host.layout.current())
    list.insert(list.end(), {"partd@" + server.id(host.number), "replpush@" + server.id(host.number)});
  if (host.metadata) list.insert(list.end(), {"routegen-watch", "splitter-auto"});
  for (size_t gateway = 1; gateway <= host.layout.gateways; ++gateway) {
    const auto instance = gateway == 1 ? "" : "@" + std::to_string(gateway);
    if (http) list.push_back("httpgate" + instance);
    if (resp) list.push_back("respgate" + instance);
  }
  if (host.address == backup)
    list.insert(list.end(), {"partc-backup@daily" + job_suffix() + ".timer", "partc-archive@log" + job_suffix()});
  return list;
}

std::string Plan::units(size_t index) const { return absl::StrJoin(unit_names(numbered(hosts[index], index)), " "); }

std::string Plan::host_config(size_t index, std::string existing) const {
  const auto host = numbered(hosts[index], index);
  auto text = without_old_settings(std::move(existing));
  const std::string heading = "# systemd units: ";
  const auto mdserver = server_section("mdserver", host, daemon::kPortMdserver);
  if (text.empty())
    text =
        with_coord("# Settings for " + host.address + "; see cantle.conf(5).\n" + heading + "\n" +
                       setting("coord", coord) + setting("cluster", cluster) +
                       setting("roles-file", config_dir + "/roles.conf") + setting("tls-ca", config_dir + "/ca.pem") +
                       setting("tls-cert", config_dir + "/host.pem") + setting("tls-key", config_dir + "/host.key") +
                       (host.metadata ? mdserver : "") + server_section("partd", host, daemon::kPortPartd),
                   config_dir);
  if (const auto at = text.find(heading); at != std::string::npos)
    replace_line(text, at, heading + units(index) + "\n");
  const auto lacks = [&](const char* program) { return line_of(text, {program}, "listen") == 0; };
  if (host.metadata && lacks("mdserver") && line_of(text, {"mdserver"}, "advertise") == 0) text += mdserver;
  if (http && lacks("httpgate")) text += listen_section("httpgate", host, kPortHttp);
  if (resp && lacks("respgate")) text += listen_section("respgate", host, kPortResp) + discovery_settings(host);
  if (metrics) add_metrics(text, host, unit_names(host));
  return text;
}

base::Result<std::string> Plan::admin_config(const std::string& directory, std::string existing) const {
  TRY(check_quotable(directory));
  const CertificateDirectory certificates(directory + "/certs");
  auto text = without_old_settings(std::move(existing));
  if (text.empty())
    text = with_coord("# Settings for the tools, with the administrator's certificate.\n" + setting("coord", coord) +
                          setting("cluster", cluster) + setting("roles-file", directory + "/roles.conf") +
                          setting("tls-ca", certificates.certificate_path(kCaName)) +
                          setting("tls-cert", certificates.certificate_path(kAdminName)) +
                          setting("tls-key", certificates.key_path(kAdminName)),
                      directory);
  // replpush listens only on a Unix socket, which carries no certificate. The dotted name opens no section, so
  // settings that are appended to the file still apply to every tool.
  if (line_of(text, {"replpush"}, "token-file") == 0 && line_of(text, {}, "token-file") == 0)
    text.insert(text.starts_with('#') ? text.find('\n') + 1 : 0,
                setting("replpush.token-file", directory + "/admin.token"));
  return text;
}

std::string Plan::with_coord(std::string config, const std::string& directory) const {
  auto lines = setting("coord", coord);
  if (uses_zookeeper() && line_of(config, {}, "coord-auth-file") == 0)
    lines += setting("coord-auth-file", directory + "/zk.auth");
  auto line = line_of(config, {}, "coord");
  if (line == 0) return lines + config;
  size_t begin = 0;
  while (--line > 0) begin = config.find('\n', begin) + 1;
  replace_line(config, begin, lines);
  return config;
}

std::string Plan::first_roles() const {
  return "# Principals and their roles; see cantle-security(7).\n[admin]\n" + setting("certificate", kAdminName) +
         "operator = true\n" + setting("writer", "*") + "\n[servers]\n" + setting("user", user) + "server = true\n";
}

std::string Plan::role(const std::string& principal, const char* name, const std::string& value) {
  return "\n[" + principal + "]\n" + setting(name, value);
}

std::string Plan::host_role(const Host& host) { return role("servers", "certificate", host.identity()); }

// The backup and archive units run with their host's identity, which can already read every record.
std::string Plan::backup_role() { return role("servers", "reader", "*"); }

// The token is for Unix sockets, where the mirror's user would identify it as a server.
std::string Plan::mirror_role(const std::string& token_hash) {
  return std::string("\n[") + kMirrorName + "]\n" + setting("certificate", kMirrorName) +
         setting("token-sha256", token_hash) + "operator = true\n" + setting("writer", "*");
}

// Defaults are left out, so that the previous release can read a plan that uses no newer feature.
std::string Plan::text() const {
  cantle::coord::Lines lines;
  lines.add("coord", coord).add("cluster", cluster).add("config-dir", config_dir).add("user", user);
  for (size_t i = 0; i < hosts.size(); ++i) {
    const auto host = numbered(hosts[i], i);
    const auto key = "host" + std::to_string(host.number);
    lines.add(key, host.address + (host.rack.empty() ? "" : "=") + host.rack);
    if (host.metadata && host.number > kMetadataHosts) lines.word(key + "-metadata");
    if (!host.metadata && host.number <= kMetadataHosts) lines.word(key + "-no-metadata");
    if (host.removed) lines.word(key + "-removed");
    if (host.reuses_address) lines.word(key + "-reuses-address");
    host.layout.write(lines, key);
  }
  if (own_ensemble) lines.word("zookeeper");
  if (http) lines.word("http");
  if (resp) lines.word("resp");
  if (metrics) lines.word("metrics");
  if (retired.scale_out) lines.word("scale-out");
  if (retired.order_reviewed) lines.word("order-reviewed");
  for (size_t i = 0; i < names.size(); ++i) lines.add("name" + std::to_string(i + 1), names[i]);
  if (!backup.empty()) lines.add("backup", backup);
  for (const auto& [key, member] : kPlanCounts)
    if (this->*member != 0) lines.add(key, this->*member);
  if (retired.profile != 0) lines.add("profile", retired.profile);
  return lines.text();
}

base::Result<Plan> Plan::parse(std::string_view text) {
  const auto lines = cantle::coord::Lines::parse(text);
  Plan plan;
  TRY_ASSIGN(plan.coord, lines.need("coord"));
  TRY_ASSIGN(plan.cluster, lines.need("cluster"));
  TRY_ASSIGN(plan.config_dir, lines.need("config-dir"));
  TRY_ASSIGN(plan.user, lines.need("user"));
  for (size_t n = 1; const auto* host = lines.find("host" + std::to_string(n)); ++n) {
    const auto key = "host" + std::to_string(n);
    TRY(plan.add_host(*host));
    plan.hosts.back().metadata |= lines.has_word(key + "-metadata");
    plan.hosts.back().removed = lines.has_word(key + "-removed");
    plan.hosts.back().metadata &= !lines.has_word(key + "-no-metadata");
    plan.hosts.back().reuses_address = lines.has_word(key + "-reuses-address");
    TRY_ASSIGN(plan.hosts.back().layout, HostLayout::read(lines, key));
  }
  plan.own_ensemble = lines.has_word("zookeeper");
  plan.http = lines.has_word("http");
  plan.resp = lines.has_word("resp");
  plan.metrics = lines.has_word("metrics");
  plan.retired.scale_out = lines.has_word("scale-out");
  plan.retired.order_reviewed = lines.has_word("order-reviewed");
  for (size_t n = 1; const auto* name = lines.find("name" + std::to_string(n)); ++n) plan.names.push_back(*name);
  plan.backup = lines.get("backup");
  for (const auto& [key, member] : kPlanCounts) {
    TRY_ASSIGN(plan.*member, lines.number_or(key, 0));
  }
  TRY_ASSIGN(plan.retired.profile, lines.number_or("profile", 0));
  if (plan.tls_stage > deploy::kTlsRequired) return bad_plan("zookeeper-tls must be 0 to 3");
  if (std::ranges::count(text, '\n') != std::ranges::count(plan.text(), '\n'))
    return bad_plan("a line was added or removed; undo that, because the hosts' numbers are their server IDs");
  return plan;
}

}  // namespace cantle::zkctl::setup
