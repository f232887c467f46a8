// Begins a scan of unknown length with one small page, because its caller may stop after the first record. If the range
// is longer, the leader keeps a snapshot of it, which pauses no writes. Internal to lib/client.
#pragma once

#include <cstdint>
#include <optional>

#include "lib/client/scan/snapshots.h"

namespace cantle::client {

constexpr uint32_t kScanHeadRecords = 128, kScanHeadBytes = uint32_t{128} << 10;

struct ScanHead {
  model::ScanReply page;
  HeldSnapshots::Ptr rest;  // null if the page ends the range
};

// Only a range within one partition has a head.
bool has_scan_head(const model::Metadata& map, const model::ScanRequest& request);
// Empty: the leader cannot guarantee one instant in this way, for example during a transaction across partitions.
void scan_head(Client& client, const MapPtr& map, model::ScanRequest request, const ReadDeadline& deadline,
               Done<std::optional<ScanHead>> done);

}  // namespace cantle::client
