#include "lib/common/base/bytes.h"

#include <isa-l/crc.h>
#include <openssl/sha.h>
#include <xxhash.h>

#include <bit>
#include <cstring>
#include <memory>

#include "lib/common/base/check.h"
#include "lib/common/base/vector_state.h"

namespace cantle::base {
namespace {

constexpr char kHex[] = "0123456789abcdef";

int nibble(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  if (c >= 'a' && c <= 'f') return c - 'a' + 10;
  if (c >= 'A' && c <= 'F') return c - 'A' + 10;
  return -1;
}

}  // namespace

std::string to_hex(std::string_view bytes) {
  std::string out(bytes.size() * 2, '0');
  char* next = out.data();
  for (const unsigned char c : bytes) {
    *next++ = kHex[c >> 4];
    *next++ = kHex[c & 15];
  }
  return out;
}

Result<std::string> from_hex(std::string_view hex) {
  if (hex.size() % 2 != 0) return fail(Code::invalid, "odd number of hex digits");
  std::string out;
  out.reserve(hex.size() / 2);
  for (size_t i = 0; i < hex.size(); i += 2) {
    const int high = nibble(hex[i]), low = nibble(hex[i + 1]);
    if (high < 0 || low < 0) return fail(Code::invalid, "invalid hex digit at offset " + std::to_string(i));
    out += static_cast<char>(high << 4 | low);
  }
  return out;
}

std::string escape(std::string_view bytes) {
  std::string out;
  out.reserve(bytes.size());
  for (const unsigned char c : bytes) {
    if (c > ' ' && c < 0x7f && c != '%') {
      out += static_cast<char>(c);
    } else {
      out += '%';
      out += kHex[c >> 4];
      out += kHex[c & 15];
    }
  }
  return out;
}

Result<std::string> unescape(std::string_view text) {
  std::string out;
  out.reserve(text.size());
  for (size_t i = 0; i < text.size(); i++) {
    if (text[i] != '%') {
      out += text[i];
      continue;
    }
    const int high = i + 2 < text.size() ? nibble(text[i + 1]) : -1;
    const int low = i + 2 < text.size() ? nibble(text[i + 2]) : -1;
    if (high < 0 || low < 0) return fail(Code::invalid, "invalid %XX escape at offset " + std::to_string(i));
    out += static_cast<char>(high << 4 | low);
    i += 2;
  }
  return out;
}

void put_u32_be(std::string& out, uint32_t v) {
  v = std::byteswap(v);
  out.append(reinterpret_cast<const char*>(&v), sizeof v);
}
void put_u64_be(std::string& out, uint64_t v) {
  v = std::byteswap(v);
  out.append(reinterpret_cast<const char*>(&v), sizeof v);
}
uint32_t get_u32_be(const void* p) {
  uint32_t v = 0;
  std::memcpy(&v, p, 4);
  return std::byteswap(v);
}
uint64_t get_u64_be(const void* p) {
  uint64_t v = 0;
  std::memcpy(&v, p, 8);
  return std::byteswap(v);
}

uint32_t crc32c(std::string_view bytes, uint32_t crc) {
  constexpr size_t kChunk = size_t{1} << 30;  // ISA-L takes the length as an int
  for (size_t at = 0; at < bytes.size(); at += kChunk) {
    const auto chunk = bytes.substr(at, kChunk);
    crc =
        ~crc32_iscsi(reinterpret_cast<uint8_t*>(const_cast<char*>(chunk.data())), static_cast<int>(chunk.size()), ~crc);
  }
  clear_vector_state();
  return crc;
}

// Unlike EVP, these functions use none of OpenSSL's global state, which is freed at exit while a thread of the client
// library may still be running.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
std::string sha256_hex(std::string_view bytes) {
  const auto hash = sha256(bytes);
  return to_hex(std::string(hash.begin(), hash.end()));
}

Sha256 sha256(std::string_view bytes) {
  SHA256_CTX context;
  Sha256 out{};
  CHECK(SHA256_Init(&context) == 1);
  CHECK(SHA256_Update(&context, bytes.data(), bytes.size()) == 1);
  CHECK(SHA256_Final(out.data(), &context) == 1);
  return out;
}
#pragma GCC diagnostic pop

Hash128& Hash128::operator+=(const Hash128& other) {
  const uint64_t before = low;
  low += other.low;
  high += other.high + (low < before ? 1 : 0);
  return *this;
}

Hash128& Hash128::operator-=(const Hash128& other) {
  const uint64_t before = low;
  low -= other.low;
  high -= other.high + (low > before ? 1 : 0);
  return *this;
}

Hash128 hash128(std::string_view bytes) {
  const auto h = XXH3_128bits(bytes.data(), bytes.size());
  return {h.low64, h.high64};
}

std::string to_hex(const Hash128& hash) {
  std::string bytes;
  put_u64_be(bytes, hash.high);
  put_u64_be(bytes, hash.low);
  return to_hex(std::string_view(bytes));
}

}  // namespace cantle::base
