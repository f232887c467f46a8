#include "cmd/zkctl-site/setup/host_files.h"

#include <absl/strings/str_replace.h>

#include "cmd/zkctl-site/deploy/host_script.h"
#include "cmd/zkctl-site/setup/ensemble.h"
#include "cmd/zkctl-site/setup/instances.h"
#include "cmd/zkctl-site/setup/principals.h"
#include "cmd/zkctl-site/setup/site.h"
#include "lib/common/io/address.h"

namespace cantle::zkctl::setup {
namespace {

constexpr const char* kScrapeConfig = R"(# Prometheus settings for this site; see cantle-monitoring(7).
# Paths are relative to this file. zkctl setup keeps your edits here, and rewrites the other files.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # The rules expect a job name that starts with "cantle".
  - job_name: cantle
    scheme: https
    tls_config:
      ca_file: ca.pem
      cert_file: client.pem
      key_file: client.key
    file_sd_configs:
      - files: [targets.yml]
)";

// A target that Prometheus could never reach would only raise an alert.
bool can_be_scraped(const io::Address& address, const Host& host) {
  return address.kind == io::Address::Kind::tcp && address.port != 0 &&
         (!io::is_loopback(address) || address.host == host.address);
}

// Targets get no labels, because the rules aggregate over instances by removing only that label.
std::string host_targets(const Plan& plan, const Host& host, const std::string& config) {
  std::string text;
  for (const auto& unit : plan.unit_names(host)) {
    auto addresses = unit_addresses(host, config, unit);
    if (unit.starts_with("cantle-") || unit.starts_with("partc-")) continue;
    for (const auto& listen : addresses["metrics-listen"])
      if (const auto address = io::parse_address(listen); address && can_be_scraped(*address, host))
        text += "    - \"" + host.endpoint(address->port) + "\"  # " + unit + "\n";
  }
  return text;
}

// Writes the directory from which Prometheus monitors a site: its configuration, targets, alert rules and certificate.
// The targets come from the hosts' cantle.conf, so write those first. Edits of prometheus.yml are kept.
base::Status write_prometheus_files(const Site& site, const Plan& plan) {
  std::string targets = "# Written by zkctl setup from each host's metrics-listen settings.\n- targets:\n";
  for (const auto& host : plan.current_hosts()) {
    TRY_ASSIGN(const auto config, site.read_config(Site::host_directory(host) + "/cantle.conf"));
    targets += host_targets(plan, host, config);
  }
  TRY(site.make_directory("prometheus"));
  TRY(add_scraper(site, "prometheus"));
  TRY(site.write("prometheus/targets.yml", targets));
  TRY(site.write("prometheus/alerts.yml", std::string(deploy::alert_rules())));
  return site.write_if_missing("prometheus/prometheus.yml", kScrapeConfig);
}

base::Status issue_host(const Site& site, const Host& host) {
  if (host.identity() == host.name())
    return site.certificates().issue(host.name(), {host.address}, kCertificateValidity);
  TRY(remove_certificate(site, host.identity()));
  TRY(site.certificates().issue(host.identity(), {host.address}, kCertificateValidity));
  for (const char* suffix : {".key", ".pem"})
    TRY(site.copy("certs/" + host.identity() + suffix, "certs/" + host.name() + suffix));
  return remove_certificate(site, host.identity());
}

base::Status certify_host(const Site& site, const Plan& plan, const Host& host) {
  const auto certificates = site.certificates();
  if (!certificates.has(host.name())) TRY(issue_host(site, host));
  std::vector<std::string> missing;
  for (const auto& name : plan.names) {
    TRY_ASSIGN(const bool covered, certificates.covers(host.name(), name));
    if (!covered) missing.push_back(name);
  }
  return missing.empty() ? base::ok() : certificates.renew(host.name(), kCertificateValidity, missing);
}

base::Status write_ensemble_files(const Site& site, const Plan& plan, const Host& host) {
  const auto directory = Site::host_directory(host) + "/", unit = directory + "cantle-zookeeper.service";
  TRY_ASSIGN(const auto credentials, site.read_line("zk-admin.auth"));
  TRY(site.write_if_missing(directory + "zoo.cfg", ensemble_config(credentials)));
  TRY(site.write(directory + "zoo.members", ensemble_members(plan)));
  TRY(plan.tls_stage == deploy::kTlsOff ? site.remove(directory + kTlsStageFile)
                                        : site.write(directory + kTlsStageFile, ensemble_tls_stage(plan)));
  // A unit from an earlier release stays until deploy secures the ensemble, because a new one needs a restart.
  if (site.has(kPeerSecretsFile))
    TRY(site.copy(kPeerSecretsFile, directory + kPeerSecretsFile));
  else if (site.has(unit))
    return base::ok();
  TRY(site.write(directory + "zoo.sh", std::string(deploy::zookeeper_script())));
  return site.write(unit, ensemble_unit(plan, host));
}

base::Status write_host(const Site& site, const Plan& plan, const Host& host) {
  const auto directory = Site::host_directory(host) + "/";
  TRY(certify_host(site, plan, host));
  TRY(site.make_directory(directory));
  TRY_ASSIGN(const auto existing, site.read_config(directory + "cantle.conf"));
  const auto config = plan.host_config(host.number - 1, existing);
  TRY(site.write(directory + "cantle.conf", config));
  for (const auto& [name, original] : Site::host_copies(plan, host)) TRY(site.copy(original, directory + name));
  const auto files = drop_ins(plan, host, config);
  for (const auto& [name, text] : files) TRY(site.write(directory + name, text));
  TRY_ASSIGN(const auto names, site.list(directory));
  for (const auto& name : names)
    if (name.ends_with(kDropInSuffix) && !files.contains(name)) TRY(site.remove(directory + name));
  return plan.own_ensemble && host.metadata ? write_ensemble_files(site, plan, host) : base::ok();
}

base::Status update_coord(const Site& site, const Plan& plan, const std::string& file, const std::string& directory) {
  TRY_ASSIGN(const auto text, site.read_config(file));
  return text.empty() ? base::ok() : site.write(file, plan.with_coord(text, directory));
}

}  // namespace

base::Status write_coord(const Site& site, const Plan& plan) {
  for (const auto& host : plan.current_hosts())
    TRY(update_coord(site, plan, Site::host_directory(host) + "/cantle.conf", plan.config_dir));
  TRY_ASSIGN(const auto directory, site.absolute_path());
  return update_coord(site, plan, "admin.conf", directory);
}

base::Status write_derived_files(const Site& site, const Plan& plan) {
  TRY(copy_client_certificates(site));
  for (const auto& host : plan.current_hosts()) TRY(write_host(site, plan, host));
  return plan.metrics ? write_prometheus_files(site, plan) : base::ok();
}

base::Status relocate(const Site& site) {
  TRY_ASSIGN(const auto config, site.read_config("admin.conf"));
  TRY_ASSIGN(const auto directory, site.absolute_path());
  const std::string suffix = "/certs/ca.pem";
  const auto ca = config_values(config, "zkctl", "tls-ca");
  if (ca.size() != 1 || !ca[0].ends_with(suffix) || ca[0] == directory + suffix) return base::ok();
  TRY(Plan().admin_config(directory));  // checks that the path can be written
  const auto before = ca[0].substr(0, ca[0].size() - suffix.size());
  return site.write("admin.conf", absl::StrReplaceAll(config, {{'"' + before + '/', '"' + directory + '/'}}));
}

base::Status remove_certificate(const Site& site, const std::string& name) {
  TRY(site.remove("certs/" + name + ".key"));
  return site.remove("certs/" + name + ".pem");
}

}  // namespace cantle::zkctl::setup
