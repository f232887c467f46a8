// A single GET, or SET without options, is one request to the cluster. Sending it directly saves the cost of a fiber.
#pragma once

#include "cmd/respgate/server/table.h"
#include "cmd/respgate/server/unit.h"

namespace cantle::respgate {

// The stored key if the unit is such a command, or else "".
std::string plain_request_key(const Table& table, const Unit& unit);
// Leaves a GET unfinished if its record must be decoded, which takes a transaction.
void send_plain_request(const Table& table, std::string key, Unit& unit, const std::function<void()>& done);

}  // namespace cantle::respgate
