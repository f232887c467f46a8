#include "lib/store/index/value_codec.h"

#include <zstd.h>

#include <memory>

#include "lib/common/base/check.h"

namespace cantle::store {

std::string_view compress_value(std::string_view value) {
  // Negative levels omit Huffman coding. Building its table would be half the cost of reading a small value.
  constexpr int kLevel = -1;
  thread_local const std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> context(ZSTD_createCCtx(), ZSTD_freeCCtx);
  thread_local std::string frame(ZSTD_compressBound(kCompressMax), '\0');
  CHECK(context != nullptr);
  const size_t size = ZSTD_compressCCtx(context.get(), frame.data(), frame.size(), value.data(), value.size(), kLevel);
  if (ZSTD_isError(size) != 0 || size > value.size() / 4 * 3) return {};
  return {frame.data(), size};
}

bool decompress_value(std::string_view frame, size_t length, std::string& out) {
  thread_local const std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> context(ZSTD_createDCtx(), ZSTD_freeDCtx);
  CHECK(context != nullptr);
  // libzstd would also accept its legacy formats, whose decoders are less robust against damage.
  if (!frame.starts_with("\x28\xb5\x2f\xfd") ||
      ZSTD_findFrameCompressedSize(frame.data(), frame.size()) != frame.size())
    return false;
  out.resize(length);
  return ZSTD_decompressDCtx(context.get(), out.data(), length, frame.data(), frame.size()) == length;
}

}  // namespace cantle::store
