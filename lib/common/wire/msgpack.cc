#include "lib/common/wire/msgpack.h"

// The parser reserves its container stack on every call. HeadVisitor stops before anything is pushed.
#define MSGPACK_EMBED_STACK_SIZE 0
#include <algorithm>
#include <msgpack/null_visitor.hpp>
#include <msgpack/pack.hpp>
#include <msgpack/unpack.hpp>

#include "lib/common/wire/fast_head.h"

namespace cantle::wire {
namespace {

// Reserved when the output grows, because a few small fields usually follow.
constexpr size_t kSpareOutput = 64;

// A msgpack-c stream over memory that has room for one head.
struct HeadOutput {
  void write(const char* bytes, size_t size) {
    std::memcpy(at, bytes, size);
    at += size;
  }
  char* at;
};
using Packer = msgpack::packer<HeadOutput>;

// Copies field names, IDs and short keys without a call.
[[gnu::always_inline]] inline void copy_payload(char* to, std::string_view from) {
  const size_t size = from.size();
  const auto copy_ends = [&](size_t width) {
    std::memcpy(to, from.data(), width);
    std::memcpy(to + size - width, from.data() + size - width, width);
  };
  if (size < 8) {
    if (size >= 4) return copy_ends(4);
    if (size >= 2) return copy_ends(2);
    if (size == 1) *to = from[0];
    return;
  }
  if (size <= 16) return copy_ends(8);
  if (size <= 32) return copy_ends(16);
  std::memcpy(to, from.data(), size);
}

// Records the first value and stops the parser.
struct HeadVisitor : msgpack::null_visitor {
  bool visit_nil() { return stop(Kind::nil, 0); }
  bool visit_boolean(bool v) { return stop(Kind::boolean, v); }
  bool visit_positive_integer(uint64_t v) { return stop(Kind::uint, v); }
  bool visit_negative_integer(int64_t v) { return stop(v < 0 ? Kind::sint : Kind::uint, static_cast<uint64_t>(v)); }
  bool visit_float32(float v) { return visit_float64(v); }
  bool visit_float64(double v) { return stop(Kind::real, std::bit_cast<uint64_t>(v)); }
  bool visit_str(const char*, uint32_t size) { return stop(Kind::str, payload = size); }
  bool visit_bin(const char*, uint32_t size) { return stop(Kind::bin, payload = size); }
  bool visit_ext(const char*, uint32_t size) { return stop(Kind::ext, payload = size); }  // includes the type byte
  bool start_array(uint32_t count) { return stop(Kind::array, count); }
  bool start_map(uint32_t count) { return stop(Kind::map, count); }
  void insufficient_bytes(size_t, size_t) { truncated = true; }
  bool stop(Kind k, uint64_t v) {
    kind = k;
    value = v;
    return false;
  }

  Kind kind = Kind::bad;
  uint64_t value = 0, payload = 0;
  bool truncated = false;
};

// msgpack-c reports nothing about a truncated value, but a frame must be refused by its declared type and length
// before its payload is buffered. `parsed` is where the parser stopped: after the length, if that is complete.
[[gnu::noinline]] Head truncated_head(const char* p, size_t parsed) {
  const auto tag = static_cast<uint8_t>(*p);
  if (tag < 0xc0) return {Kind::str, 1, tag & 31u};
  if (tag >= 0xd4 && tag <= 0xd8) return {Kind::ext, 1, (uint64_t{1} << (tag - 0xd4)) + 1};
  constexpr std::pair<uint8_t, Kind> kLastTags[] = {{0xc6, Kind::bin},   {0xc9, Kind::ext},  {0xcb, Kind::real},
                                                    {0xcf, Kind::uint},  {0xd3, Kind::sint}, {0xdb, Kind::str},
                                                    {0xdd, Kind::array}, {0xdf, Kind::map}};
  const Kind kind = std::ranges::find_if(kLastTags, [&](const auto& last) { return tag <= last.first; })->second;
  if (parsed == 1) return {kind, 0, 0};
  uint64_t length = 0;
  for (size_t i = 1; i < parsed; ++i) length = length << 8 | static_cast<uint8_t>(p[i]);
  return {kind, static_cast<uint8_t>(parsed), kind == Kind::ext ? length + 1 : length};
}

}  // namespace

std::string_view kind_name(Kind kind) {
  static constexpr std::string_view kNames[] = {
      "nil", "bool", "unsigned integer", "negative integer", "float", "str", "bin", "ext", "array", "map", "nothing"};
  return kNames[static_cast<size_t>(kind)];
}

[[gnu::flatten, gnu::noinline]] Head parse_head(const char* p, size_t left) {
  if (left == 0) return {};
  HeadVisitor visitor;
  size_t offset = 0;
  msgpack::parse(p, left, offset, visitor);
  if (visitor.truncated) return truncated_head(p, offset);
  // A stopped parser points at the last byte that it read.
  return {visitor.kind, static_cast<uint8_t>(offset + 1 - visitor.payload), visitor.value};
}


template <class PackHead>
[[gnu::flatten]] void Writer::write(PackHead pack_head, std::string_view payload) {
  const bool fits = sizeof head_ + payload.size() <= static_cast<size_t>(end_ - at_);
  HeadOutput head{fits ? at_ : head_};
  pack_head(Packer(head));
  if (!fits) return append(static_cast<size_t>(head.at - head_), payload);
  at_ = head.at + payload.size();
  copy_payload(head.at, payload);
}

[[gnu::noinline]] void Writer::append(size_t head_size, std::string_view payload) {
  const size_t size = out_.size() + static_cast<size_t>(at_ - begin_) + head_size + payload.size();
  if (size > out_.capacity()) out_.reserve(size + kSpareOutput);
  flush();
  if (head_size == 1) out_.push_back(head_[0]);
  if (head_size > 1) out_.append(head_, head_size);
  if (!payload.empty()) out_.append(payload);
}

void Writer::flush() {
  if (at_ != begin_) out_.append(begin_, static_cast<size_t>(at_ - begin_));
  at_ = begin_;
}

void Writer::nil() {
  write([](Packer&& p) { p.pack_nil(); });
}
void Writer::boolean(bool v) {
  write([v](Packer&& p) { v ? p.pack_true() : p.pack_false(); });
}
void Writer::uint(uint64_t v) {
  write([v](Packer&& p) { p.pack_uint64(v); });
}
void Writer::sint(int64_t v) {
  write([v](Packer&& p) { p.pack_int64(v); });
}
void Writer::bin_head(size_t n) {
  write([n](Packer&& p) { p.pack_bin(static_cast<uint32_t>(n)); });
}
void Writer::array(size_t n) {
  write([n](Packer&& p) { p.pack_array(static_cast<uint32_t>(n)); });
}
void Writer::map(size_t n) {
  write([n](Packer&& p) { p.pack_map(static_cast<uint32_t>(n)); });
}
void Writer::str(std::string_view v) {
  write([v](Packer&& p) { p.pack_str(static_cast<uint32_t>(v.size())); }, v);
}
void Writer::bin(std::string_view v) {
  write([v](Packer&& p) { p.pack_bin(static_cast<uint32_t>(v.size())); }, v);
}

void Writer::raw(std::string_view encoded) {
  if (begin_ == nullptr)
    out_.append(encoded);
  else
    write([](Packer&&) {}, encoded);
}

// pack_double() in msgpack-c 4.1 writes whole numbers as integers, which would change the type that clients see.
void Writer::real(double v) {
  char bytes[9] = {'\xcb'};
  const auto bits = base::load_be<uint64_t>(&v);
  std::memcpy(bytes + 1, &bits, sizeof bits);
  raw({bytes, sizeof bytes});
}

Kind Reader::peek() const {
  const auto head = fast_head(at_, static_cast<size_t>(end_ - at_));
  return head.bytes == 0 ? Kind::bad : head.kind;
}

bool Reader::nil() {
  if (at_ == end_ || *at_ != '\xc0') return false;
  ++at_;
  return true;
}

bool Reader::boolean(bool* out) {
  const auto head = fast_head(at_, static_cast<size_t>(end_ - at_));
  if (head.bytes == 0 || head.kind != Kind::boolean) return false;
  *out = head.value != 0;
  at_ += head.bytes;
  return true;
}

bool Reader::uint(uint64_t* out) {
  const auto head = fast_head(at_, static_cast<size_t>(end_ - at_));
  if (head.bytes == 0 || head.kind != Kind::uint) return false;
  *out = head.value;
  at_ += head.bytes;
  return true;
}

bool Reader::sint(int64_t* out) {
  const auto head = fast_head(at_, static_cast<size_t>(end_ - at_));
  if (head.bytes == 0) return false;
  if (head.kind != Kind::sint && (head.kind != Kind::uint || head.value > INT64_MAX)) return false;
  *out = static_cast<int64_t>(head.value);
  at_ += head.bytes;
  return true;
}

bool Reader::real(double* out) {
  const auto head = parse_head(at_, static_cast<size_t>(end_ - at_));
  if (head.bytes == 0) return false;
  if (head.kind == Kind::real)
    *out = std::bit_cast<double>(head.value);
  else if (head.kind == Kind::uint)
    *out = static_cast<double>(head.value);
  else if (head.kind == Kind::sint)
    *out = static_cast<double>(static_cast<int64_t>(head.value));
  else
    return false;
  at_ += head.bytes;
  return true;
}

bool Reader::text(std::string_view* out) {
  const auto left = static_cast<size_t>(end_ - at_);
  const auto head = fast_head(at_, left);
  if (head.bytes == 0 || (head.kind != Kind::str && head.kind != Kind::bin)) return false;
  if (head.value > left - head.bytes) return false;
  *out = {at_ + head.bytes, static_cast<size_t>(head.value)};
  at_ += head.bytes + head.value;
  return true;
}

bool Reader::array(uint32_t* count) {
  const auto left = static_cast<size_t>(end_ - at_);
  const auto head = fast_head(at_, left);
  if (head.bytes == 0 || head.kind != Kind::array) return false;
  if (head.value > left - head.bytes || head.value > kElementsMax) return false;
  *count = static_cast<uint32_t>(head.value);
  at_ += head.bytes;
  return true;
}

bool Reader::map(uint32_t* count) {
  const auto left = static_cast<size_t>(end_ - at_);
  const auto head = fast_head(at_, left);
  if (head.bytes == 0 || head.kind != Kind::map) return false;
  if (head.value * 2 > left - head.bytes || head.value > kElementsMax) return false;
  *count = static_cast<uint32_t>(head.value);
  at_ += head.bytes;
  return true;
}

bool Reader::skip(std::string_view* passed) {
  const char* at = at_;
  uint64_t owed[kDepthMax + 1];  // values still to come at each depth
  int depth = 0;
  owed[0] = 1;
  for (;;) {
    owed[depth] -= skip_scalars(at, end_, owed[depth]);
    while (owed[depth] == 0) {
      if (depth == 0) {
        if (passed) *passed = {at_, static_cast<size_t>(at - at_)};
        at_ = at;
        return true;
      }
      --depth;
    }
    --owed[depth];
    const auto left = static_cast<size_t>(end_ - at);
    const auto head = fast_head(at, left);
    if (head.bytes == 0 || head.kind == Kind::bad) return false;
    at += head.bytes;
    const uint64_t room = left - head.bytes;
    switch (head.kind) {
      case Kind::str:
      case Kind::bin:
      case Kind::ext:
        if (head.value > room) return false;
        at += head.value;
        break;
      case Kind::array:
      case Kind::map: {
        const uint64_t values = head.kind == Kind::map ? head.value * 2 : head.value;
        if (values > room || head.value > kElementsMax || depth == kDepthMax) return false;
        owed[++depth] = values;
        break;
      }
      default: break;
    }
  }
}

}  // namespace cantle::wire
