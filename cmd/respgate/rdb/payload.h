// The payloads of DUMP and FUNCTION DUMP: RDB data followed by its version and checksum.
//
// The text of an error is a whole error reply.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "cmd/respgate/rdb/encoder.h"

namespace cantle::respgate {

std::string dump_payload(rdb::Encoder& encoder);  // finishes the encoder
// After an error, discard the items.
base::Status read_payload(std::string_view payload, const rdb::ItemSink& sink);

// Each string is the code of one library.
std::string dump_functions(const std::vector<std::string>& codes);
base::Result<std::vector<std::string>> restore_functions(std::string_view payload);

}  // namespace cantle::respgate
