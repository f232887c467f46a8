// Finds and loads the source of an import: a server, a file, an AOF manifest or a data directory.
//
// Only its configuration tells Redis whether to load the snapshot or the AOF, and either can be stale. If the files do
// not show which is current, the user must choose.
#pragma once

#include <memory>

#include "cmd/respgate/transfer/dataset.h"
#include "cmd/respgate/transfer/transfer.h"

namespace cantle::respgate::transfer {

base::Result<std::unique_ptr<Dataset>> open_source(const Flags& flags, Reporter& reporter);

}  // namespace cantle::respgate::transfer
