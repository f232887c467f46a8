// The stored form of a lock. Clients of different releases share these records, so it must not change.
//
//   KEY                  "OWNER ID"                  held
//                        "OWNER ID TOKEN"            held by the leader of an election
//                        "reserved for waiter #ID"   free, and that waiter's turn
//   queue_key(KEY)       see wait_queue.h
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "lib/common/model/version.h"

namespace cantle::proto::lock {

struct Record {
  std::string value;
  model::Version version;
};

struct Leader {
  std::string value, token;
};

std::string holder_value(std::string_view owner, uint64_t id);
std::string leader_value(std::string_view owner, uint64_t id, const model::Version& token);
std::optional<Leader> parse_leader(std::string_view value);

std::string reservation_value(uint64_t id);
bool is_reservation(std::string_view value);
// The ID in any of the three forms, or 0.
uint64_t id_in_value(std::string_view value);

// A reserved key (lib/common/model/reserved_keys.h). Both keys start with a point, if the table is spatial.
std::string queue_key(size_t dimensions, std::string_view lock_key);

}  // namespace cantle::proto::lock
