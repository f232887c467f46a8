// Lets tests fail the calls of local storage.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"

namespace cantle::storage {

// Called before "put", "get", "list" and "delete", and with "stored" after a put took effect. An error fails the call.
inline std::function<base::Status(std::string_view call, const std::string& path)> fault_hook;

}  // namespace cantle::storage
