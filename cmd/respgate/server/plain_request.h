// A plain request is a GET, or a SET whose only option is a TTL. It is one operation on one record, so it needs no
// fiber or workspace.
#pragma once

#include "cmd/respgate/server/table.h"
#include "cmd/respgate/server/unit.h"

namespace cantle::respgate {

struct PlainRequest {
  std::string key{};                   // as stored
  const std::string* value = nullptr;  // in the unit's arguments; null for a GET
  uint64_t ttl_ms = 0;
};

// Nothing for any other unit, and for one with invalid arguments.
std::optional<PlainRequest> plain_request(const Unit& unit);

void finish_plain_set(Unit& unit);
// False: the record must be decoded, which takes a transaction.
bool finish_plain_get(Unit& unit, bool found, std::string record);

}  // namespace cantle::respgate
