// Whole-table passes of a mirror.
#pragma once

#include "cmd/partc-backup/backup/capture.h"

namespace cantle::mirror {

// True if records can be copied and compared between the tables.
bool same_kind(const model::Metadata& a, const model::Metadata& b);
// True if the marked state of the entry's table descends from the entry's.
bool continues(const backup::SegmentTable& entry, const model::Mark& mark);
base::Result<bool> is_empty(client::Client& client, const model::Metadata& map, base::Duration timeout);

// Passes to `sink`, in key order, the changes that make the table in `target` equal to the one in `source`. Both have
// the keyspace of `map`.
base::Status find_differences(client::Client& source, client::Client& target, const model::Metadata& map,
                              const backup::RecordSink& sink, base::Duration timeout, const backup::Tick& tick);

// Writes the records that changed after `cursor` as JSON lines, and returns their number. With none, it writes no file.
// A changed Redis key is written with its owner and all its pages. The table must be fenced.
base::Result<uint64_t> export_changed(client::Client& client, const model::Metadata& map, const std::string& cursor,
                                      const std::string& path, base::Duration timeout);
// Likewise lists the Redis keys that `old` lacks, and that `promoted` has not written since its cursor `promotion`.
base::Result<uint64_t> export_deleted(client::Client& old, client::Client& promoted, const model::Metadata& map,
                                      const std::string& promotion, const std::string& path, base::Duration timeout);

}  // namespace cantle::mirror
