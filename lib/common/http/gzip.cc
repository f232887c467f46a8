#include "lib/common/http/gzip.h"

#include <zlib.h>

#include <array>
#include <memory>
#include <string>
#include <utility>

namespace cantle::http {

std::optional<Rejection> decompress_body(Request& request, size_t bytes_max) {
  const auto encoding = request.header("content-encoding").value_or("");
  if (!equals_ignoring_case(encoding, "gzip") && !equals_ignoring_case(encoding, "x-gzip")) return std::nullopt;
  z_stream stream{};
  if (inflateInit2(&stream, 16 + MAX_WBITS) != Z_OK) return Rejection{503, "out of memory; retry later"};
  const std::unique_ptr<z_stream, decltype(&inflateEnd)> cleanup(&stream, inflateEnd);
  stream.next_in = reinterpret_cast<Bytef*>(request.body.data());
  stream.avail_in = static_cast<uInt>(request.body.size());

  std::string plain;
  std::array<char, 16384> buffer{};
  for (int status = Z_OK; status != Z_STREAM_END || stream.avail_in > 0;) {
    if (status == Z_STREAM_END) inflateReset(&stream);  // another member follows
    stream.next_out = reinterpret_cast<Bytef*>(buffer.data());
    stream.avail_out = static_cast<uInt>(buffer.size());
    status = inflate(&stream, Z_NO_FLUSH);
    if (status != Z_OK && status != Z_STREAM_END)
      return Rejection{400, "Content-Encoding is gzip, but the body is truncated, damaged or not in gzip format"};
    plain.append(buffer.data(), buffer.size() - stream.avail_out);
    if (plain.size() > bytes_max)
      return Rejection{413,
                       "the decompressed request body exceeds the limit of " + std::to_string(bytes_max) + " bytes"};
  }
  request.body = std::move(plain);
  std::erase_if(request.headers, [](const auto& header) { return header.first == "content-encoding"; });
  return std::nullopt;
}

}  // namespace cantle::http
