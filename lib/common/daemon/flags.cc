#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <fstream>

#include "lib/common/daemon/access/access_control.h"
#include "lib/common/coord/zookeeper/zk_hosts.h"
#include "lib/common/daemon/app.h"
#include "lib/common/daemon/config.h"
#include "lib/common/daemon/help.h"

namespace cantle::daemon {
namespace {

constexpr size_t kTokenMax = 4096;

std::string config_from_environment() {
  const char* path = std::getenv("CANTLE_CONFIG");
  return path != nullptr && *path != '\0' ? path : kDefaultConfig;
}

}  // namespace

void add_global_flags(CLI::App& app, GlobalFlags& flags) {
  app.fallthrough();
  flags.config = config_from_environment();
  app.set_config("-c,--config", flags.config, "Configuration file");
  app.add_option("--coord", flags.coord, "Coordination service: zk[s]://h1:p,h2:p,h3:p[/chroot] or file:///dir");
  app.add_option("--cluster", flags.cluster, "Name of the cluster")->capture_default_str();
  app.add_option("--token-file", flags.token_file, "File with the access token or the shared secret");
  app.add_option("--tls-ca", flags.tls.ca, "PEM file of trusted CA certificates; enables TLS");
  app.add_option("--tls-cert", flags.tls.cert, "PEM file with this program's certificate chain");
  app.add_option("--tls-key", flags.tls.key, "PEM file with the private key of --tls-cert");
  app.add_option("--tls-mode", flags.tls.mode, "Use of TLS (default: require if a TLS file is set); see cantle-security(7)")
      ->check(CLI::IsMember({"off", "allow", "prefer", "require"}));
  app.add_option("--tls-client-auth", flags.tls.client_auth, "Whether clients of this program need a certificate")
      ->check(CLI::IsMember({"require", "optional"}))
      ->capture_default_str();
  app.add_flag("--trusted-network")->description("Allow listening beyond loopback without TLS or credentials");
  app.add_flag("--owner-only")->description("On loopback, serve and use only processes of this user and of root");
  app.add_flag("--all-users")->description("Serve all local users, even without credentials");
  app.add_option("--log-level", flags.log_level, "Log level")
      ->type_name("TEXT:{panic,fatal,error,warn,notice,info,debug}")
      ->capture_default_str();
  app.add_option("-o,--output", flags.output, "Output format")
      ->check(CLI::IsMember({"table", "json", "tsv", "name"}))
      ->capture_default_str();
  app.add_flag("--json", flags.json, "Same as -o json; errors on stderr are JSON too");
  group_options(app, "Connection options", "--cluster");
  group_options(app, "Security options", "--token-file --trusted-network --owner-only --all-users");
  group_options(app, "TLS options", "--tls-ca --tls-cert --tls-key --tls-mode --tls-client-auth");
  group_options(app, "Output options", "--log-level --output --json");
}

void add_daemon_flags(CLI::App& app, DaemonFlags& flags) {
  app.add_option("--id", flags.id, "Name of this server: [a-z0-9][a-z0-9_.-]*");
  app.add_option("--data-dir", flags.data_dir, "Data directory");
  app.add_option("--listen", flags.listen, "Address (host:port) to listen on; separate several with commas")
      ->delimiter(',');
  app.add_option("--advertise", flags.advertise, "Address (host:port) that clients and other servers connect to");
  app.add_option("--socket", flags.socket, "Path of the Unix socket");
  app.add_option("--max-connections", flags.max_connections,
                 "Maximum number of client connections; servers and administrators have a reserve")
      ->check(CLI::Range(1, 1000000))
      ->capture_default_str();
  app.add_flag("--tcp-only", flags.tcp_only, "Do not advertise the Unix socket, so that local clients also use TCP");
  app.add_option("--drain-seconds", flags.drain_seconds, "Maximum time to wait for requests in progress on shutdown")
      ->capture_default_str();
  group_options(app, "Connection options", "--advertise --socket --max-connections --tcp-only --drain-seconds");
}

void add_roles_flag(CLI::App& app, std::string& path) {
  app.add_option("--roles-file", path, "File of principals and their roles; see cantle-security(7)")
      ->group("Security options");
}

void add_audit_flag(CLI::App& app, GlobalFlags& flags) {
  app.add_option("--audit-log", flags.audit_log, "Append administrative actions to this file")
      ->group("Security options");
}

void add_admin_flags(CLI::App& app, GlobalFlags& flags) {
  add_audit_flag(app, flags);
  app.add_option("--coord-auth-file", flags.coord_auth_file, "File with the ZooKeeper credentials, as user:password")
      ->group("Security options");
}

base::Result<std::string> need_coord(const GlobalFlags& flags) {
  if (coord::zk::is_zookeeper_url(flags.coord) || flags.coord.starts_with("file://")) return flags.coord;
  if (!flags.coord.empty())
    return base::fail(base::Code::usage,
                      "coordination service '" + flags.coord + "' must be zk://h1:p,h2:p[/chroot], zks://... or file:///dir");
  return base::fail(base::Code::usage,
                    "no coordination service: set --coord URL, CANTLE_COORD, or `coord = \"…\"` in " + flags.config);
}

base::Result<std::string> read_token(const GlobalFlags& flags) {
  if (flags.token_file.empty()) return std::string();
  std::ifstream in(flags.token_file, std::ios::binary);
  std::string token(2 * kTokenMax, '\0');  // not decoded as text: every byte is part of the secret
  token.resize(in.read(token.data(), static_cast<std::streamsize>(token.size())).gcount());
  if (!in.is_open() || in.bad())
    return base::fail(base::Code::identity, "cannot read the token file " + flags.token_file);
  while (!token.empty() && (token.back() == '\n' || token.back() == '\r')) token.pop_back();
  if (token.empty() || token.size() > kTokenMax)
    return base::fail(base::Code::identity,
                      "the token in " + flags.token_file + " must have 1 to " + std::to_string(kTokenMax) + " bytes");
  return token;
}

}  // namespace cantle::daemon
