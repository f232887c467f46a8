// TTLs on the command line and in the output.
#pragma once

#include <optional>

#include "lib/common/daemon/output_stream.h"
#include "lib/control/partc/tool.h"

namespace cantle::partc {

// The value of --ttl in milliseconds, if it was given.
base::Result<std::optional<uint64_t>> parse_ttl_flag(const CommonFlags& flags);

// Prints records. JSON always has the expiry time, which is null for a permanent record. The other formats show it only
// with --show-ttl.
class RecordPrinter {
 public:
  RecordPrinter(Tool& tool, std::vector<std::string> columns, bool show_ttl);
  void row(std::vector<daemon::Cell> cells, std::optional<uint64_t> expires_ms);

 private:
  Tool& tool_;
  bool show_ttl_;
  daemon::Printer plain_, with_expiry_;
};

}  // namespace cantle::partc
