// Makes SIGHUP reload the log level, the TLS files and an adopted token, as it does in the daemons.
#pragma once

#include <csignal>
#include <memory>

#include "lib/control/partc/tool.h"
#include "lib/common/base/log.h"
#include "lib/common/daemon/access/token_reload.h"
#include "lib/common/io/signal.h"

namespace cantle::partc {

// The result must be destroyed before the body of daemon::run() returns.
inline std::unique_ptr<io::Signal> reload_on_hangup(Tool& tool) {
  return std::make_unique<io::Signal>(tool.loop(), SIGHUP, [&tool] {
    if (const auto status = daemon::reload_with_token(tool.flags(), {}); !status)
      return base::log(base::Level::error, "reload-refused", {{"error", status.error().text}});
    base::log(base::Level::notice, "reloaded");
  });
}

}  // namespace cantle::partc
