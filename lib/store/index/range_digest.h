// Range digests: compare two replicas with one hash for a run of keys, instead of one entry for each key.
//
//   sender     ranges = summarize(entries)
//   receiver   equal = equal_ranges(engine, partition, ranges)
//   sender     sends the entries unmatched(entries.size(), equal) as an ordinary digest
//
// A range that is not reported as equal says nothing, so a receiver may ignore any range.
#pragma once

#include <vector>

#include "lib/common/model/messages/messages.h"

namespace cantle::store {

constexpr size_t kRangeEntries = model::kDigestEntriesMax / model::DigestRange::kListMax;

// Appends one entry to the bytes that a range's hash covers.
void append_entry(std::string& out, std::string_view key, const model::Version& version);
// `entries`: consecutive keys of a replica in order, tombstones included.
std::vector<model::DigestRange> summarize(const std::vector<model::DigestEntry>& entries);
// Indexes of the entries outside the equal ranges, ascending.
std::vector<uint32_t> unmatched(size_t entries, const std::vector<uint32_t>& equal);

}  // namespace cantle::store
