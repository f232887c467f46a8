// The `table.access` request and its reply. See design/interface.md.
#pragma once

#include <optional>
#include <string>

#include "lib/common/model/fields.h"

namespace cantle::model {

struct TableAccessRequest {
  std::string table;
  CANTLE_FIELDS(table)
};

struct TableAccess {
  bool is_operator = false;      // the caller has that role, or roles are not enforced
  std::optional<bool> closed{};  // to ordinary writers (lib/common/model/fence.h); absent if this server cannot tell
  std::optional<bool> may_read{}, may_write{};  // the table's records
  std::string principal{};                      // empty without roles
  CANTLE_FIELDS(is_operator, closed, may_read, may_write, principal)
};

}  // namespace cantle::model
