// repair and verify --deep: has every replica of a table read its records and compare them with its peers.
#pragma once

#include <functional>

#include "lib/common/model/messages/repair_messages.h"
#include "lib/control/partc/tool.h"

namespace cantle::partc {

struct RepairFlags : CommonFlags {
  bool accept_loss = false;
  bool progress = false;
};
base::Result<int> repair(Tool& tool, const RepairFlags& flags);

struct CheckOptions {
  std::string table;
  model::RepairMode mode = model::RepairMode::verify;
  base::Duration timeout{};  // for one page, retries included
  bool progress = false;
  std::function<void(const std::string&)> report;  // one line per finding
};
struct CheckTotals {
  uint64_t partitions = 0, differing = 0, not_compared = 0;
  uint64_t records = 0, bytes = 0;  // of the largest replica of each partition
  uint64_t sent = 0, repaired = 0, lost = 0, damaged = 0, diverged = 0;
};
base::Result<CheckTotals> check_table(client::Client& client, const CheckOptions& options);

}  // namespace cantle::partc
