// Compression of single values in the index.
//
// Threads: any.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace cantle::store {

enum class Compression : uint8_t { none, zstd };

// Smaller values gain too little for the CPU time, and compressing larger ones would slow down bulk writes.
constexpr size_t kCompressMin = 1024, kCompressMax = size_t{32} << 10;
constexpr bool is_compressible_size(size_t bytes) { return bytes >= kCompressMin && bytes <= kCompressMax; }

// Returns a zstd frame, or "" unless it saves a quarter. The view is valid until this thread's next call.
std::string_view compress_value(std::string_view value);
// False unless `frame` decodes to exactly `length` bytes. `frame` must not point into `out`.
bool decompress_value(std::string_view frame, size_t length, std::string& out);

}  // namespace cantle::store
