// Whether an existing table is the one that a caller asks to create.
#pragma once

#include <string>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/model/map/metadata.h"

namespace cantle::model {

// `replicas` may be 0 for any, and each of `options` is NAME=VALUE. Values are compared by meaning, so 1h equals 60m.
// exists: names the first setting that differs. invalid: an option or its value is not valid.
base::Status check_same_settings(const Metadata& table, uint32_t replicas, const std::vector<std::string>& options);

}  // namespace cantle::model
