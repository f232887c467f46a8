// partc txn: runs one transaction from JSON input.
#pragma once

#include <string>

#include "lib/control/partc/tool.h"

namespace cantle::partc {

struct TxnFlags : CommonFlags {
  std::string file = "-";
  bool keep_space = false;
  bool stored = false;
  bool has_timeout = false;
};
base::Result<int> run_txn(Tool& tool, const TxnFlags& flags);

}  // namespace cantle::partc
