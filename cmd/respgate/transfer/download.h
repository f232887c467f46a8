// Downloads a snapshot from a running server, as a replica does.
#pragma once

#include <memory>

#include "cmd/respgate/transfer/reporter.h"
#include "cmd/respgate/transfer/spool.h"
#include "cmd/respgate/transfer/transfer.h"

namespace cantle::respgate::transfer {

base::Result<std::unique_ptr<Spool>> download(const Flags& flags, Reporter& reporter);

}  // namespace cantle::respgate::transfer
