// Whole-table passes of a mirror.
#pragma once

#include "cmd/partc/backup/capture.h"
#include "lib/client/copy/batch_writer.h"

namespace cantle::mirror {

// Makes the table in `target` equal to the one in `source`, by comparing them in key order and writing the differences.
// Both have the keyspace of `map`.
base::Status sync_table(client::Client& source, client::Client& target, const model::Metadata& map,
                        client::BatchWriter& writer, base::Duration timeout, const backup::Tick& tick);

// Writes the records that changed after `cursor` as JSON lines, and returns their number. With none, it writes no file.
base::Result<uint64_t> export_changed(client::Client& client, const model::Metadata& map, const std::string& cursor,
                                      const std::string& path, base::Duration timeout);

}  // namespace cantle::mirror
