#include "cmd/respgate/data/hyperloglog.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <numbers>

namespace cantle::respgate {

namespace {

constexpr unsigned kHllIndexBits = 14, kHllRankBits = 64 - kHllIndexBits;
constexpr size_t kHllHeaderBytes = 16, kHllDenseBytes = kHllHeaderBytes + HyperLogLog::kRegisters * 6 / 8;
constexpr size_t kHllSparseBytesMax = 3000;
constexpr size_t kHllEncodingAt = 4;
constexpr char kHllDense = 0, kHllSparse = 1;

uint64_t hll_little_endian(std::string_view bytes) {
  uint64_t number = 0;
  for (size_t i = 0; i < bytes.size(); ++i) number |= uint64_t{static_cast<uint8_t>(bytes[i])} << (8 * i);
  return number;
}

// MurmurHash64A with the seed of Redis. libmurmurhash has only MurmurHash3.
uint64_t hll_hash(std::string_view bytes) {
  constexpr uint64_t kFactor = 0xc6a4a7935bd1e995, kHashSeed = 0xadc83b19;
  const auto fold = [](uint64_t x) { return x ^ x >> 47; };
  uint64_t state = kHashSeed ^ bytes.size() * kFactor;
  for (; bytes.size() >= 8; bytes.remove_prefix(8))
    state = (state ^ fold(hll_little_endian(bytes.substr(0, 8)) * kFactor) * kFactor) * kFactor;
  if (!bytes.empty()) state = (state ^ hll_little_endian(bytes)) * kFactor;
  return fold(fold(state) * kFactor);
}

// The series of Ertl's estimator that correct for empty and for saturated registers.
constexpr int kHllSeriesTerms = 64;

double hll_sigma(double x) {
  double sum = x;
  for (int k = 0; k < kHllSeriesTerms; ++k) {
    x *= x;
    sum += std::ldexp(x, k);
  }
  return sum;
}

double hll_tau(double x) {
  double sum = 1 - x;
  for (int k = 1; k <= kHllSeriesTerms; ++k) {
    x = std::sqrt(x);
    sum -= std::ldexp((1 - x) * (1 - x), -k);
  }
  return sum / 3;
}

}  // namespace

bool HyperLogLog::has_header(std::string_view text) {
  return text.size() >= kHllHeaderBytes && text.starts_with("HYLL") &&
         (text[kHllEncodingAt] == kHllSparse || (text[kHllEncodingAt] == kHllDense && text.size() == kHllDenseBytes));
}

std::optional<uint64_t> HyperLogLog::cached_count(std::string_view text) {
  const auto cached = hll_little_endian(text.substr(8, 8));
  return cached >> 63 == 0 ? std::optional(cached) : std::nullopt;
}

bool HyperLogLog::raise(size_t index, unsigned value) {
  if (registers_[index] >= value) return false;
  registers_[index] = static_cast<uint8_t>(value);
  return true;
}

bool HyperLogLog::add(std::string_view element) {
  const auto hash = hll_hash(element);
  return raise(hash % kRegisters, std::min<unsigned>(std::countr_zero(hash >> kHllIndexBits), kHllRankBits) + 1);
}

// Sparse runs are 00nnnnnn or 01nnnnnn nnnnnnnn for n + 1 zeros, and 1vvvvvnn for n + 1 registers of value v + 1.
bool HyperLogLog::merge(std::string_view text) {
  size_t index = 0;
  if (text[kHllEncodingAt] == kHllDense) {
    dense_ = true;
    for (size_t at = kHllHeaderBytes; at < text.size(); at += 3) {
      const auto four = static_cast<unsigned>(hll_little_endian(text.substr(at, 3)));
      for (unsigned shift = 0; shift < 24; shift += 6) raise(index++, four >> shift & 63);
    }
    return true;
  }
  for (size_t at = kHllHeaderBytes; at < text.size(); ++at) {
    const unsigned first = static_cast<uint8_t>(text[at]), value = first < 0x80 ? 0 : (first >> 2 & 31) + 1;
    size_t extra = first & (value == 0 ? 63 : 3);
    if (first >> 6 == 1) {
      if (++at == text.size()) return false;
      extra = extra << 8 | static_cast<uint8_t>(text[at]);
    }
    if (index + extra >= kRegisters) return false;
    for (size_t i = 0; value != 0 && i <= extra; ++i) raise(index + i, value);
    index += extra + 1;
  }
  return index == kRegisters;
}

bool HyperLogLog::append_sparse(std::string& out) const {
  for (size_t index = 0; index < kRegisters; ++index) {
    const size_t start = index, value = registers_[index];
    while (index + 1 < kRegisters && registers_[index + 1] == value && (value == 0 || index - start < 3)) ++index;
    const size_t extra = index - start;
    if (extra > 63) out += static_cast<char>(0x40 | extra >> 8);
    out += static_cast<char>(value == 0 ? extra : 0x80 | (value - 1) << 2 | extra);
    if (value > 32 || out.size() > kHllSparseBytesMax) return false;
  }
  return true;
}

std::string HyperLogLog::encode() const {
  std::string out("HYLL\1\0\0\0\0\0\0\0\0\0\0\x80", kHllHeaderBytes);
  if (!dense_ && append_sparse(out)) return out;
  out.resize(kHllHeaderBytes);
  out[kHllEncodingAt] = kHllDense;
  for (size_t index = 0; index < kRegisters;) {
    unsigned four = 0;
    for (unsigned shift = 0; shift < 24; shift += 6) four |= unsigned{registers_[index++]} << shift;
    for (unsigned shift = 0; shift < 24; shift += 8) out += static_cast<char>(four >> shift);
  }
  return out;
}

uint64_t HyperLogLog::count() const {
  constexpr double kSize = kRegisters, kCountMax = 9e18;
  std::array<unsigned, 64> histogram{};
  for (const auto value : registers_) ++histogram[value];
  double sum = kSize * hll_tau(1 - histogram[kHllRankBits + 1] / kSize);
  for (auto rank = kHllRankBits; rank > 0; --rank) sum = (sum + histogram[rank]) / 2;
  sum += kSize * hll_sigma(histogram[0] / kSize);
  return std::llround(sum > 0 ? std::min(std::numbers::log2e / 2 * kSize * kSize / sum, kCountMax) : kCountMax);
}

}  // namespace cantle::respgate
