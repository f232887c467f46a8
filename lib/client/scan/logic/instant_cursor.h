// The cursor of a scan that reads one instant. It names the remaining snapshots, so any client can continue it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/model/messages/client_messages.h"

namespace cantle::client {

struct ScanSnapshot {
  std::string begin;  // its first routing key
  model::ServerId server;
  uint64_t number = 0;
  friend bool operator==(const ScanSnapshot&, const ScanSnapshot&) = default;
};
using ScanSnapshots = std::vector<ScanSnapshot>;  // adjacent, in key order

// The snapshot that is read next. `snapshots` is not empty.
ScanSnapshots::const_iterator snapshot_at(const ScanSnapshots& snapshots, const model::ScanStart& start);

struct InstantCursor {
  std::string position{};   // a server's cursor
  uint64_t renewed_ms = 0;  // Unix time at which the snapshots were last kept alive
  ScanSnapshots snapshots{};
  friend bool operator==(const InstantCursor&, const InstantCursor&) = default;
};
bool is_instant_cursor(std::string_view bytes);
std::string encode_instant_cursor(const InstantCursor& cursor);
base::Result<InstantCursor> decode_instant_cursor(std::string_view bytes);

}  // namespace cantle::client
