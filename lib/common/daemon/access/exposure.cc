#include "lib/common/daemon/access/exposure.h"

#include <CLI/CLI.hpp>
#include <algorithm>

#include "lib/common/io/network_policy.h"
#include "lib/common/io/resolver.h"

namespace cantle::daemon {
namespace {

// What a kind of listener lacks, as the end of "without ...". Empty if it is protected.
using Lack = std::string;

Lack& lack_of_data_ports() {
  static Lack lack;
  return lack;
}

bool has_value(const CLI::App& app, const std::string& name) {
  const auto* option = app.get_option_no_throw(name);
  return option != nullptr && option->count() > 0 && !option->results().back().empty();
}

bool requires_tls(const io::TlsSettings& tls) {
  return !tls.cert.empty() && (tls.mode.empty() || tls.mode == "require");
}

Lack server_lack(const CLI::App& app, const GlobalFlags& flags) {
  if (!requires_tls(flags.tls)) return "TLS; set --tls-ca, --tls-cert and --tls-key with --tls-mode require";
  if (flags.tls.client_auth == "require" || !flags.token_file.empty() || has_value(app, "--roles-file")) return "";
  return "credentials; set --roles-file, --token-file or --tls-client-auth require";
}

// The cluster checks the callers' tokens; see NetworkPolicy::exposed_gateway.
Lack gateway_lack(const CLI::App& app, const GlobalFlags& flags, const std::string& prefix) {
  if (requires_tls(flags.tls) || has_value(app, prefix + "-cert")) return "";
  return "TLS; set " + prefix + "-cert and " + prefix + "-key";
}

// Metrics name tables and principals, and the endpoint takes no token.
Lack metrics_lack(const GlobalFlags& flags) {
  if (requires_tls(flags.tls) && flags.tls.client_auth == "require") return "";
  return "a client certificate; set --tls-ca, --tls-cert and --tls-key with --tls-mode and --tls-client-auth require";
}

// Fails for a name that does not resolve, which may later turn out to be any address.
base::Result<bool> is_machine_local(const io::Address& address) {
  if (address.kind == io::Address::Kind::local) return true;
  if (io::is_wildcard(address)) return false;
  TRY_ASSIGN(const auto ips, io::resolve_host(address.host));
  return std::ranges::all_of(ips, [](const auto& ip) { return io::is_loopback({.host = ip, .path = {}}); });
}

base::Status check_listener(const std::string& what, const io::Address& address, const Lack& lack) {
  if (lack.empty() || io::network_policy().trusted) return base::ok();
  const auto local = is_machine_local(address);
  if (local.value_or(false)) return base::ok();
  const auto doubt = local ? "" : local.error().text + ", so ";
  return base::fail(base::Code::identity, doubt + what + " " + to_string(address) + (local ? " would" : " could") +
                                              " let other hosts connect without " + lack + kTrustedNetworkAdvice);
}

}  // namespace

void apply_network_flags(const CLI::App& app) {
  const auto is_on = [&](const char* name) { return has_value(app, name) && app.get_option(name)->as<bool>(); };
  auto& policy = io::network_policy();
  policy.trusted = is_on("--trusted-network");
  policy.owner_only = is_on("--owner-only");
  policy.all_users = is_on("--all-users");
  policy.lacks_credentials = !has_value(app, "--token-file") && !has_value(app, "--roles-file");
}

base::Status check_exposure(const CLI::App& app, const GlobalFlags& flags) {
  std::string gateway;
  for (const std::string prefix : {"--https", "--resp"})
    if (app.get_option_no_throw(prefix + "-cert") != nullptr) gateway = prefix;
  lack_of_data_ports() = gateway.empty() ? server_lack(app, flags) : gateway_lack(app, flags, gateway);
  auto& policy = io::network_policy();
  policy.is_server = app.get_option_no_throw("--data-dir") != nullptr && app.get_option_no_throw("--socket") != nullptr;
  for (const auto* option : app.get_options()) {
    const auto name = option->get_name();
    if (!name.ends_with("-listen")) continue;
    const bool metrics = name == "--metrics-listen";
    for (const auto& text : option->results()) {
      const auto address = io::parse_address(text);
      if (!address) continue;  // the daemon explains that
      TRY(check_listener(name, *address, metrics ? metrics_lack(flags) : lack_of_data_ports()));
      if (!gateway.empty() && !metrics && !policy.trusted && !is_machine_local(*address).value_or(false))
        policy.exposed_gateway = true;
    }
  }
  // A gateway's own token says nothing about what the cluster requires; see gateway::TokenProbe.
  if (!gateway.empty()) policy.lacks_credentials = !policy.exposed_gateway;
  return base::ok();
}

base::Status check_bound_address(const io::Address& address) {
  return check_listener("listening on", address, lack_of_data_ports());
}

}  // namespace cantle::daemon
