// Points on the command line and in the output, for spatial tables.
#pragma once

#include "lib/common/model/space/point.h"
#include "lib/control/partc/tool.h"

namespace cantle::partc {

// 0 unless the table is spatial. Retries until --timeout, as a request does.
base::Result<size_t> table_dimensions(Tool& tool, const CommonFlags& flags);

// Joins --point, if given, to each key. Returns the number of its coordinates.
base::Result<size_t> add_point(Tool& tool, const CommonFlags& flags, std::span<std::string> keys);

// Puts a record's key, and its point if it has one, in front of other output.
struct KeyColumns {
  using Members = std::vector<std::pair<std::string, daemon::Cell>>;

  size_t dimensions = 0;
  daemon::Format format = daemon::Format::table;

  std::vector<std::string> header(std::vector<std::string> rest) const;
  std::vector<daemon::Cell> row(std::string_view key, std::vector<daemon::Cell> rest) const;
  Members object(std::string_view key, Members rest) const;
  std::string describe(std::string_view key) const;  // for messages
};

}  // namespace cantle::partc
