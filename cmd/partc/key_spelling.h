// Detects keys whose percent signs were probably meant the other way.
//
// Arguments, tables and -o name write a byte as %XX, whereas JSON and TSV output have a UTF-8 key as it is. So "a%20b"
// can mean two keys. Deleting a missing key succeeds, so the wrong reading would go unnoticed.
#pragma once

#include <string>
#include <vector>

#include "cmd/partc/verbs.h"
#include "lib/common/base/result.h"

namespace cantle::partc {

// Reads the keys to delete, as read_keys() does, and looks up their other readings. If one exists and is not in the
// list itself, a list from stdin without --literal or --escaped fails with `usage`. Other cases draw a warning.
base::Result<std::vector<std::string>> read_keys_to_delete(Tool& tool, const DeleteFlags& flags);

}  // namespace cantle::partc
