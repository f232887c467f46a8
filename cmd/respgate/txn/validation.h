// Validates the reads of a run without writes in several requests; client::gets_of_absent_keys() explains the method.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "cmd/respgate/txn/store.h"

namespace cantle::respgate {

base::Result<model::TxnReply> validate_in_pieces(
    Store& store, std::vector<model::TxnOp> checks, const std::function<void()>& before_piece = [] {});

// Removes the checks of versions and absent keys that no longer hold, and returns their keys. The remaining checks of
// absent keys get new stamps.
base::Result<std::vector<std::string>> take_changed_keys(Store& store, std::vector<model::TxnOp>& checks);

}  // namespace cantle::respgate
