// The DIR argument of a command: a local path, or rclone:REMOTE:PATH.
#pragma once

#include <string>

#include "lib/common/base/result.h"

namespace cantle::storage {

struct Location {
  bool remote = false;
  std::string path{};  // if remote, REMOTE:PATH
};

// usage: any other URL. The error does not repeat the text, which may hold a password.
base::Result<Location> parse_location(const std::string& text);
// For directories that cannot be remote. `what` names the argument.
base::Status require_local(const std::string& text, const std::string& what);

}  // namespace cantle::storage
