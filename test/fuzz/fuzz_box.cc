// A box, a newline, and then a point or a raw key. Whatever parses must agree with plain comparisons.
#include <cstdint>
#include <string_view>

#include "lib/common/base/check.h"
#include "test/support/random_space.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace cantle;
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  const auto text = input.substr(0, input.find('\n')), rest = input.substr(std::min(size, text.size() + 1));
  if (const auto point = model::parse_point(rest))
    CHECK(model::parse_point(model::format_point(*point)).value() == *point);
  for (size_t n = 1; n <= model::kDimensionsMax; n++) {
    const auto box = model::Box::parse(n, text);
    if (!box) continue;
    const auto code = model::parse_point_code(n, rest);
    const auto key = code ? *code + "k" : std::string(rest);
    const test::Bounds bounds{box->low(), box->high()};
    if (model::check_point_key(n, key)) CHECK(box->contains(key) == bounds.contains(model::decode_point(n, key)));
    model::Interval above{key, ""}, below{"", key};
    if (box->skip_gap(above, false)) CHECK(above.begin >= key && box->contains(above.begin));
    if (box->skip_gap(below, true)) CHECK(key.empty() || below.end <= key);
  }
  return 0;
}
