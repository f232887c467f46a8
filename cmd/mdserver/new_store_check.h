// Decides whether a metadata server may create an empty store.
//
// If a table lists the server as a holder of its partition map, an empty directory means that the store is missing,
// usually because its disk is not mounted. A new store would count towards that table's majority without its files.
#pragma once

#include <string>

#include "lib/common/coord/coord.h"
#include "lib/common/coord/layout.h"
#include "lib/common/io/task.h"

namespace cantle::mdserver {

// identity: a table lists `self`. Any other error is from the coordination service, and worth a retry.
io::Task<> check_new_store(coord::Session& session, const coord::Layout& layout, const model::ServerId& self,
                           const std::string& data_dir);

}  // namespace cantle::mdserver
