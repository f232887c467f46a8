#include "cmd/zkctl-site/deploy/host_script.h"

// #embed is standard from C++26, and an extension before that. The files must be ASCII, or their bytes do not fit a
// char.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wc++26-extensions"

namespace cantle::deploy {

std::string_view host_script() {
  static constexpr char kText[] = {
#embed "host_script.sh"
  };
  return {kText, sizeof kText};
}

std::string_view zookeeper_script() {
  static constexpr char kText[] = {
#embed "../setup/zoo.sh"
  };
  return {kText, sizeof kText};
}

std::string_view alert_rules() {
  static constexpr char kText[] = {
#embed "../../../etc/prometheus/alerts.yml"
  };
  return {kText, sizeof kText};
}

}  // namespace cantle::deploy

#pragma GCC diagnostic pop
