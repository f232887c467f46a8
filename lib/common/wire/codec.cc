#include "lib/common/wire/codec.h"

#include <atomic>

#include "lib/common/base/compare.h"
#include "lib/common/wire/fast_head.h"

namespace cantle::wire {
namespace {

std::atomic<uint64_t> g_unknown_fields{0};

// Returns members.size if there is no such member. Fields usually arrive in order, so the search starts at `expected`.
size_t find_member(const codec::Members& members, std::string_view key, size_t expected) {
  for (size_t n = 0, i = expected; n < members.size; ++n, ++i) {
    if (i == members.size) i = 0;
    if (base::equal_bytes(key, {members.list[i].name, members.list[i].name_size})) return i;
  }
  return members.size;
}

// One pass over the map. A repeated field counts as unknown. A failure may leave no error in `d`.
bool read_in_input_order(codec::Decoder& d, const codec::Members& members) {
  uint32_t count = 0;
  if (!d.in.map(&count) || count > kFieldsMax) return false;
  uint64_t seen = 0, unknown = 0;
  for (size_t expected = 0; count > 0; --count) {
    std::string_view key;
    if (!read_field_name(d.in, &key)) return false;
    const size_t i = find_member(members, key, expected);
    if (i == members.size || (seen >> i & 1) != 0) {
      if (!d.in.skip()) return false;
      ++unknown;
      continue;
    }
    if (!members.list[i].get(d, members.list[i].value)) return false;
    seen |= uint64_t{1} << i;
    expected = i + 1;
  }
  if (unknown > 0) codec::count_unknown(unknown);
  return true;
}

}  // namespace

uint64_t unknown_fields() { return g_unknown_fields.load(std::memory_order_relaxed); }

namespace codec {

void count_unknown(uint64_t fields) { g_unknown_fields.fetch_add(fields, std::memory_order_relaxed); }

bool Decoder::wrong(std::string_view expected) {
  const auto kind = in.peek();
  const auto what = std::string(expected);
  // The right type, and refused all the same: it promises more than there is, or than may be.
  if (kind == Kind::bad || expected.find(kind_name(kind)) != std::string_view::npos)
    return bad("expected " + what + ", but the value is truncated or too large");
  return bad("expected " + what + ", not " + std::string(kind_name(kind)));
}

bool Decoder::bad(std::string text) {
  if (text_.empty()) text_ = std::move(text);
  return false;
}

bool Decoder::inside(std::string_view name) {
  const bool join = !path_.empty() && path_[0] != '[' && path_[0] != '{';
  path_ = std::string(name) + (join ? "." : "") + path_;
  return false;
}

bool Decoder::inside(char open, uint32_t index, char close) { return inside(open + std::to_string(index) + close); }
bool Decoder::out_of_range(uint64_t number) { return bad("number out of range: " + std::to_string(number)); }
bool Decoder::too_long(uint32_t count, size_t limit) {
  return bad("list has " + std::to_string(count) + " elements; the limit is " + std::to_string(limit));
}

base::Error Decoder::error() const {
  return {base::Code::malformed, path_.empty() ? text_ : "field " + path_ + ": " + text_};
}

// For get_field().
static bool get(Decoder& d, const Members::Member& member) { return member.get(d, member.value); }

// Not inlined into get(), which is flattened.
[[gnu::noinline]] bool Decoder::read_struct(const Members& members) {
  if (!diagnosing_) [[likely]] {
    const Reader start = in;
    if (read_in_input_order(*this, members)) [[likely]]
      return true;
    *this = Decoder(start.rest());
    diagnosing_ = true;
  }
  // The error names the first bad member in the order of declaration.
  FieldFinder finder;
  if (!finder.open(*this)) return false;
  for (size_t i = 0; i < members.size; ++i)
    if (!get_field(*this, finder, members.list[i].name, members.list[i])) return false;
  return finder.finish(*this);
}

bool FieldFinder::open(Decoder& d) {
  if (!d.in.map(&left_)) return d.wrong("map");
  if (left_ > kFieldsMax)
    return d.bad("too many fields: " + std::to_string(left_) + "; the limit is " + std::to_string(kFieldsMax));
  return true;
}

bool FieldFinder::find_aside(Decoder& d, std::string_view name, Reader* after) {
  for (auto& entry : aside_) {
    if (entry.taken || entry.key != name) continue;
    entry.taken = true;
    from_aside_ = true;
    *after = d.in;
    d.in = Reader(entry.value);
    return true;
  }
  return false;
}

bool FieldFinder::find(Decoder& d, std::string_view name, Reader* after) {
  if (!aside_.empty() && find_aside(d, name, after)) return true;
  while (left_ > 0) {
    std::string_view key;
    if (!d.in.text(&key)) {
      broken_ = true;
      return d.wrong("the name of a field");
    }
    --left_;
    if (key == name) {
      from_aside_ = false;
      return true;
    }
    Aside entry{key, {}};
    if (!d.in.skip(&entry.value)) {
      broken_ = true;
      d.bad("value is malformed or nested too deeply");
      return d.inside(base::escape(key.substr(0, 64)));
    }
    aside_.push_back(entry);
  }
  return false;
}

void FieldFinder::close_value(Decoder& d, const Reader& after) {
  if (from_aside_) d.in = after;
}

bool FieldFinder::finish(Decoder& d) {
  uint64_t unknown = left_;
  for (const auto& entry : aside_) unknown += entry.taken ? 0 : 1;
  for (; left_ > 0; --left_) {
    std::string_view key;
    if (!d.in.text(&key)) return d.wrong("the name of a field");
    if (!d.in.skip()) return d.bad("value is malformed or nested too deeply");
  }
  if (unknown > 0) count_unknown(unknown);
  return true;
}

}  // namespace codec

void put(Writer& w, const base::Hash128& v) {
  std::string bytes;
  base::put_u64_be(bytes, v.high);
  base::put_u64_be(bytes, v.low);
  w.bin(bytes);
}

bool get(codec::Decoder& d, bool& v) { return d.in.boolean(&v) || d.wrong("bool"); }
bool get(codec::Decoder& d, double& v) { return d.in.real(&v) || d.wrong("number"); }
bool get(codec::Decoder& d, std::string_view& v) { return d.in.text(&v) || d.wrong("bin or str"); }

bool get(codec::Decoder& d, std::string& v) {
  std::string_view view;
  if (!get(d, view)) return false;
  v.clear();
  if (!view.empty()) v.append(view);
  return true;
}

bool get(codec::Decoder& d, Text& v) { return get(d, v.value); }
bool get(codec::Decoder& d, model::ServerId& v) { return get(d, v.name); }

bool get(codec::Decoder& d, Raw& v) { return d.in.skip(&v.bytes) || d.bad("value is malformed or nested too deeply"); }

bool get(codec::Decoder& d, base::Nothing&) {
  uint32_t count = 0;
  if (!d.in.map(&count)) return d.wrong("map");
  for (uint32_t i = 0; i < count; ++i)
    if (!d.in.skip() || !d.in.skip()) return d.bad("value is malformed or nested too deeply");
  codec::count_unknown(count);
  return true;
}

bool get_bytes(codec::Decoder& d, uint8_t* to, size_t size) {
  std::string_view view;
  if (!get(d, view)) return false;
  if (view.size() != size) [[unlikely]]
    return d.bad("expected " + std::to_string(size) + " bytes, not " + std::to_string(view.size()));
  if (size == 16)  // an ID: a constant size needs no call
    std::memcpy(to, view.data(), 16);
  else
    std::memcpy(to, view.data(), size);
  return true;
}

bool get(codec::Decoder& d, base::Hash128& v) {
  uint8_t bytes[16];
  if (!get_bytes(d, bytes, sizeof bytes)) return false;
  v.high = base::get_u64_be(bytes);
  v.low = base::get_u64_be(bytes + 8);
  return true;
}

}  // namespace cantle::wire
