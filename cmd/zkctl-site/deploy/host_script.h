// The Bash functions that zkctl deploy runs on a host, as root.
#pragma once

#include <string_view>

namespace cantle::deploy {

// The caller sets `number`, `address` and the step's data, and appends one call.
std::string_view host_script();
// The text of setup/zoo.sh.
std::string_view zookeeper_script();
// The text of etc/prometheus/alerts.yml.
std::string_view alert_rules();

}  // namespace cantle::deploy
