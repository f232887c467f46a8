// Fits one list of partc top into a terminal.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "lib/common/daemon/output.h"

namespace cantle::partc {

struct TopList {
  std::string summary;
  // Busiest first. Each has the partition, table, region, server, percent, reads, writes, bytes, latency and keys.
  std::vector<std::vector<daemon::Cell>> rows{};
  std::string sort{};                   // the value of --sort; its column is omitted last
  std::vector<std::string> warnings{};  // shown below the rows
};

// Returns at most `height` lines of at most `width` ASCII characters. To fit, it shortens key ranges and long names,
// and omits the least useful columns and the last rows.
std::string fit_list(const TopList& list, size_t width, size_t height);

}  // namespace cantle::partc
