// The directory from which Prometheus monitors a site: its configuration, targets, alert rules and certificate.
#pragma once

#include "cmd/zkctl-site/setup/site.h"

namespace cantle::zkctl::setup {

// The targets come from the hosts' cantle.conf, so write those first. Edits of prometheus.yml are kept.
base::Status write_prometheus_files(const Site& site, const Plan& plan);

}  // namespace cantle::zkctl::setup
