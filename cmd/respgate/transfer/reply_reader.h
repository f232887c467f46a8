// Reads RESP2 replies. Errors are reported to the Input.
#pragma once

#include <string>

#include "cmd/respgate/protocol/reply.h"
#include "cmd/respgate/rdb/input.h"

namespace cantle::respgate::transfer {

std::string read_line(rdb::Input& in);  // without its line end
Reply read_reply(rdb::Input& in);

}  // namespace cantle::respgate::transfer
