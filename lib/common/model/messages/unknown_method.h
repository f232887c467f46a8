// Recognizes the reply of a server that is too old for a method.
#pragma once

#include "lib/common/base/result.h"

namespace cantle::model {

// There is no separate error code.
inline bool is_unknown_method(const base::Error& error) {
  return error.code == base::Code::invalid && error.text.starts_with("unknown method");
}

}  // namespace cantle::model
