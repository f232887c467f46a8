// Runs one program and collects its output.
#pragma once

#include <string>
#include <string_view>

#include "cmd/zkctl-site/deploy/logic/state.h"
#include "lib/common/base/result.h"
#include "lib/common/base/time.h"

namespace cantle::deploy {

struct Exit {
  int status = 0;
  std::string output{};
  std::string message{};  // the end of its standard error, as one printable line
};

// The program gets no CANTLE_ variables, and ends with this call or with zkctl.
// cancelled: it ran longer than `limit`. too_large: it wrote more than 1 GiB.
base::Result<Exit> run_process(Words command, std::string_view input, base::Duration limit);

}  // namespace cantle::deploy
