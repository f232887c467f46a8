// Reads the journal and the quorum logs of a data directory without opening an engine.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/model/recovery.h"
#include "lib/store/disk/data_dir.h"
#include "lib/store/journal/recovery.h"

namespace cantle::store {

// From the oldest segment that is needed to the end. Nothing is written. What a root block or the live page knows to be
// durable is damaged where it is not there, as recovery has it; `applied`: or the index, its sequence.
// Frames before `from` may be skipped.
base::Status scan_offline(Disk& disk, std::function<base::Status(const Frame&, std::string_view)> frame,
                          const std::function<void(const DamagedPlace&, const std::optional<Frame>&)>& damage,
                          uint64_t applied = 0, const JournalPosition& from = {});

struct OfflineLog {
  model::CopyReport report;
  std::vector<std::string> damaged;  // descriptions of the unreadable parts
};
// The logs of a stopped server's quorum replicas whose partition IDs start with `prefix`.
base::Result<std::vector<OfflineLog>> read_offline_logs(Disk& disk, const std::string& index_dir,
                                                        const Identity& identity, const std::string& prefix = "");

}  // namespace cantle::store
