// Compares each fast path with msgpack-c, or with the general path that it bypasses.
#include <gtest/gtest.h>

#include <msgpack.hpp>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "lib/common/base/bytes.h"
#include "lib/common/base/random.h"
#include "lib/common/model/fields.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/fast_head.h"
#include "lib/common/wire/frame.h"

namespace cantle::wire {
namespace {

std::string drawn_bytes(base::Random& random, size_t size) {
  std::string bytes(size, '\0');
  for (auto& c : bytes) c = static_cast<char>(random.u64());
  return bytes;
}

// Writes the same random value with both encoders.
void write_drawn_value(base::Random& random, Writer& ours, msgpack::packer<msgpack::sbuffer>& theirs, int depth) {
  const auto shift = random.below(64);
  const uint64_t number = random.u64() >> shift;
  const auto size = static_cast<uint32_t>(random.below(random.chance(0.03) ? 1500 : 40));
  const auto kind = random.below(depth == 0 ? 7 : 12);
  if (kind == 0) {
    ours.nil();
    theirs.pack_nil();
  } else if (kind == 1) {
    ours.boolean(size % 2 == 0);
    theirs.pack(size % 2 == 0);
  } else if (kind == 2) {
    ours.uint(number);
    theirs.pack(number);
  } else if (kind == 3) {
    ours.sint(static_cast<int64_t>(~number));
    theirs.pack(static_cast<int64_t>(~number));
  } else if (kind == 4) {
    ours.real(size + 0.1);
    theirs.pack(size + 0.1);
  } else if (kind == 5) {
    const auto bytes = drawn_bytes(random, size);
    ours.str(bytes);
    theirs.pack(bytes);
  } else if (kind == 6) {
    const auto bytes = drawn_bytes(random, size);
    ours.bin(bytes);
    theirs.pack_bin(size).pack_bin_body(bytes.data(), size);
  } else {
    const bool is_map = kind % 2 == 0;
    const uint32_t count = size % 20;
    is_map ? ours.map(count) : ours.array(count);
    is_map ? theirs.pack_map(count) : theirs.pack_array(count);
    for (uint32_t i = 0; i < (is_map ? 2 * count : count); ++i) write_drawn_value(random, ours, theirs, depth - 1);
  }
}

TEST(FastPaths, every_head_matches_the_library_at_every_length) {
  base::SeededRandom random(1);
  for (int round = 0; round < 256 * 16; ++round) {
    auto bytes = drawn_bytes(random, 40);
    bytes[0] = static_cast<char>(round);
    for (size_t size = 0; size <= bytes.size(); ++size) {
      const std::vector<char> exact(bytes.data(), bytes.data() + size);  // lets ASan see a read past the end
      const auto ours = fast_head(exact.data(), size), theirs = parse_head(exact.data(), size);
      ASSERT_EQ(std::tie(ours.kind, ours.bytes, ours.value), std::tie(theirs.kind, theirs.bytes, theirs.value))
          << base::to_hex(bytes.substr(0, size));

      Reader fast({exact.data(), size}), general = fast;
      std::string_view name, text;
      ASSERT_EQ(read_field_name(fast, &name), general.text(&text));
      ASSERT_EQ(name, text);
      ASSERT_EQ(fast.rest(), general.rest());
    }
  }
}

TEST(FastPaths, random_values_are_written_skipped_and_framed_like_the_library) {
  for (uint64_t seed = 1; seed <= 1000; ++seed) {
    SCOPED_TRACE(seed);
    base::SeededRandom random(seed);
    msgpack::sbuffer expected;
    msgpack::packer<msgpack::sbuffer> packer(expected);
    std::string value;
    Writer direct(value);
    BufferedWriter buffered(value);
    write_drawn_value(random, seed % 2 == 0 ? direct : buffered, packer, 2);
    buffered.flush();
    ASSERT_EQ(value, std::string_view(expected.data(), expected.size()));

    const auto followed = value + "\x01\x02";
    std::string_view skipped;
    ASSERT_TRUE(Reader(followed).skip(&skipped));
    ASSERT_EQ(skipped, value);
    ASSERT_FALSE(Reader(skipped.substr(0, random.below(value.size()))).skip());

    std::string input;
    append_result(input, 7, value);
    const size_t size = input.size();
    input += "\x01\x02";
    FrameScanner scanner;
    Frame frame;
    for (size_t arrived = 0; arrived < size; arrived += 1 + random.below(60)) {
      ASSERT_EQ(scanner.scan({input.data(), arrived}, &frame), Scan::incomplete);
      ASSERT_LE(scanner.size_at_least(), size);
    }
    ASSERT_EQ(scanner.scan(input, &frame), Scan::complete);
    ASSERT_EQ(frame.size, size);
    ASSERT_EQ(frame.result, value);
  }
}

TEST(FastPaths, a_run_of_small_values_counts_against_the_frame_limit) {
  std::string input;
  append_result(input, 1, encode(std::vector<std::string>(kFrameMax / 200, std::string(200, 'x'))));
  FrameScanner scanner;
  Frame frame;
  EXPECT_EQ(scanner.scan(input, &frame), Scan::malformed);
  EXPECT_EQ(scanner.problem(), "frame exceeds the size limit");
}

struct SparseMessage {
  static constexpr bool kOmitDefaults = true;
  uint64_t a = 0, b = 1;
  std::optional<uint64_t> c{};
  std::string empty{}, named = "x";
  CANTLE_FIELDS(a, b, c, empty, named)
  bool operator==(const SparseMessage&) const = default;
};

TEST(FastPaths, only_default_values_are_omitted) {
  EXPECT_EQ(base::escape(encode(SparseMessage{})), "%81%a5named%c4%01x");
  const SparseMessage changed{.a = 1, .b = 0, .c = 0, .empty = "y", .named = ""};
  EXPECT_EQ(decode<SparseMessage>(encode(changed)).value(), changed);
}

TEST(FastPaths, shuffled_repeated_and_bad_fields_decode_as_in_declaration_order) {
  base::SeededRandom random(2);
  for (int round = 0; round < 5000; ++round) {
    std::string bytes;
    Writer w(bytes);
    const auto count = random.below(7);
    w.map(count);
    for (uint64_t i = 0; i < count; ++i) {
      w.str(std::string_view("abcd").substr(random.below(4), 1));
      random.chance(0.1) ? w.nil() : w.uint(random.below(1000));
    }
    if (random.chance(0.1)) bytes.resize(1 + random.below(bytes.size()));

    const auto unknown_before = unknown_fields();
    SparseMessage expected;
    codec::Decoder d(bytes);
    codec::FieldFinder finder;
    bool good = finder.open(d);
    expected.each_field([&](const char* name, auto& field) { good = good && get_field(d, finder, name, field); });
    good = good && finder.finish(d);
    const auto unknown = unknown_fields() - unknown_before;

    const auto decoded = decode<SparseMessage>(bytes);
    ASSERT_EQ(decoded.has_value(), good) << base::to_hex(bytes);
    ASSERT_TRUE(good ? *decoded == expected : decoded.error() == d.error()) << base::to_hex(bytes);
    ASSERT_EQ(unknown_fields() - unknown_before, 2 * unknown);
  }
}

struct PlainCount {
  uint64_t count = 0;
  CANTLE_FIELDS(count)
};

struct DoubledCount : PlainCount {
  template <class Visitor>
  void each_field(Visitor&& visitor) {
    uint64_t local = 0;
    visitor("count", local);
    count = 2 * local;
  }
};

TEST(FastPaths, a_custom_field_list_can_decode_into_local_variables) {
  const auto decoded = decode<DoubledCount>(encode(PlainCount{21}));
  ASSERT_TRUE(decoded);
  EXPECT_EQ(decoded->count, 42U);
}

}  // namespace
}  // namespace cantle::wire
