// Decompression of request bodies.
#pragma once

#include <optional>

#include "lib/common/http/parser.h"

namespace cantle::http {

// If the Content-Encoding is gzip, decompresses the body in place and removes that header.
std::optional<Rejection> decompress_body(Request& request, size_t bytes_max);

}  // namespace cantle::http
