// For tools that read only the index of a data directory: checks that the journal has no later writes.
#pragma once

#include <functional>
#include <string>

#include "lib/common/base/result.h"
#include "lib/store/index/tenure.h"

namespace cantle::store {

// Succeeds once the index has everything that the journal had, at the call, for the `selected` replicas. It waits for
// a running server's next flush. unavailable: the server is stopped or too slow; the error names --index-only.
// An empty `index_dir` is the default one.
base::Status require_applied(const std::string& data_dir, const std::string& index_dir,
                             const std::function<bool(const Tenure&)>& selected);

}  // namespace cantle::store
