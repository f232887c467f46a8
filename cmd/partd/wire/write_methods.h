// The decoder of each method that writes records. A write in model/messages/methods.h without one does not compile.
#pragma once

#include <string_view>

#include "lib/common/wire/client_request.h"

namespace cantle::wire {

struct WriteMethod {
  std::string_view name;  // without a suffix such as ".ttl"; lives longer than any request
  base::Result<WriteRequest> (*decode)(std::string_view params);
};

// Null if `method` is not a write. Also knows "expire", which partd submits only to itself.
const WriteMethod* find_write_method(std::string_view method);

}  // namespace cantle::wire
