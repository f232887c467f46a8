// Pins: objects by which a restore keeps the instant that it reads from being pruned. The pin of a killed restore
// stays for three days, so that the restore can be resumed.
#pragma once

#include "cmd/partc-backup/storage/storage.h"

namespace cantle::backup {

using Pin = std::shared_ptr<const void>;

// Holds while the result exists. Errors go to `warn`.
Pin pin_instant(const storage::StoragePtr& archive, uint64_t time_ms,
                const std::function<void(const base::Error&)>& warn);
// The earliest time that the listed `names` pin, or UINT64_MAX. Removes expired pins.
base::Result<uint64_t> earliest_pin(storage::Storage& archive, const storage::Names& names);

}  // namespace cantle::backup
