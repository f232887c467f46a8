// md.restore: gives a metadata server a table's current map after every server that stored it was lost. The server
// accepts only the map whose hash is in TableConfig.
#pragma once

#include <string>

#include "lib/common/model/fields.h"

namespace cantle::model {

struct MdRestore {
  std::string table;
  std::string map;  // as in RouteReply
  CANTLE_FIELDS(table, map)
};

}  // namespace cantle::model
