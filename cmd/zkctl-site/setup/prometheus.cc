#include "cmd/zkctl-site/setup/prometheus.h"

#include "cmd/zkctl-site/deploy/host_script.h"
#include "cmd/zkctl-site/setup/instances.h"
#include "cmd/zkctl-site/setup/principals.h"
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

}  // namespace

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

}  // namespace cantle::zkctl::setup
