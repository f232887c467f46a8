#include "cmd/zkctl-site/deploy/host_script.h"

// The Makefile compiles this file again when one of these files changes.
asm(R"(
  .pushsection .rodata
cantle_host_script:
  .incbin "cmd/zkctl-site/deploy/host_script.sh"
  .byte 0
cantle_zookeeper_script:
  .incbin "cmd/zkctl-site/setup/zoo.sh"
  .byte 0
cantle_alert_rules:
  .incbin "etc/prometheus/alerts.yml"
  .byte 0
  .popsection
)");
extern "C" [[gnu::visibility("hidden")]] const char kHostScript[] asm("cantle_host_script");
extern "C" [[gnu::visibility("hidden")]] const char kZooKeeperScript[] asm("cantle_zookeeper_script");
extern "C" [[gnu::visibility("hidden")]] const char kAlertRules[] asm("cantle_alert_rules");

namespace cantle::deploy {

std::string_view host_script() { return kHostScript; }
std::string_view zookeeper_script() { return kZooKeeperScript; }
std::string_view alert_rules() { return kAlertRules; }

}  // namespace cantle::deploy
