// Checks the arguments of the C interface and copies them into C++ values.
//
// These functions throw Exception, which new_future() turns into the request's result. `what` names the argument.
#pragma once

#include <cstddef>
#include <cstring>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lib/api/cantle.h"
#include "lib/api/cantle/types.h"

namespace cantle::capi {

[[noreturn]] void refuse(const std::string& problem, ErrorCode code = ErrorCode::invalid);

template <class T>
T& required(T* pointer, std::string_view what) {
  if (pointer == nullptr) refuse(std::string(what) + " is NULL");
  return *pointer;
}

// Checks the `size` field of an options structure, and returns how many bytes to copy. `first_size` is the structure's
// size in release 1.0, and `known_size` its size in this one.
size_t options_bytes(const void* options, size_t size, size_t first_size, size_t known_size);

// The caller may have been compiled for another release, so its structure may be shorter or longer than ours.
// Add new fields after `size`, and leave no padding: an older library requires all of those bytes to be zero.
template <class Options>
Options or_defaults(const Options* options) {
  constexpr size_t kFirstSize = offsetof(Options, size) + sizeof(size_t);
  Options copy{};
  if (options != nullptr) std::memcpy(&copy, options, options_bytes(options, options->size, kFirstSize, sizeof copy));
  return copy;
}

void check_array(const void* items, size_t count, std::string_view what);
template <class T>
std::span<const T> array_of(const T* items, size_t count, std::string_view what) {
  check_array(items, count, what);
  return {items, count};
}

inline std::string text_of(const char* text) { return text != nullptr ? text : ""; }
std::string table_of(const char* name);
std::string bytes_of(cantle_bytes bytes, std::string_view what);
Key key_of(const cantle_key& key);
// Unset for 0.
std::optional<Duration> duration_of(int64_t ms, std::string_view what);
Prefix prefix_of(cantle_bytes bytes, bool tuple);
ScanOptions range_of(const cantle_range* range);
// For a range delete, which refuses the fields that only a scan uses.
KeyRange key_range_of(const cantle_range* range);
TxnOp op_of(const cantle_op* op);
std::vector<TxnOp> ops_of(const cantle_op* ops, size_t count);

// The fields of cantle_options that a request accepts, besides the timeout.
enum Accepts : unsigned { kOnlyTimeout = 0, kTtl = 1, kLevel = 2, kExpect = 4, kKeepTtl = 8, kDryRun = 16 };

struct RequestOptions {
  ReadOptions read() const { return {level, timeout}; }
  WriteOptions write() const { return {ttl, level, timeout}; }
  UpdateOptions update() const { return {ttl, timeout}; }

  std::optional<Duration> timeout, ttl;
  Level level;
  std::optional<Expect> expect;
  bool keep_ttl, dry_run;
};
RequestOptions options_of(const cantle_options* options, unsigned accepted);

}  // namespace cantle::capi
