// Input to respgate: the request parser, and the decoder of stored collections.
// The first byte chooses the size of the pieces in which the rest arrives.
#include <cstdint>

#include "cmd/respgate/data/value.h"
#include "cmd/respgate/protocol/parser.h"
#include "cmd/respgate/protocol/reply.h"
#include "lib/base/check.h"

namespace {

using namespace cantle::respgate;

// The requests, then the error if there is one.
std::vector<Args> parse(std::string_view input, size_t piece) {
  Parser parser;
  std::vector<Args> requests;
  for (size_t at = 0; at < input.size(); at += piece) {
    parser.feed(input.substr(at, piece));
    auto next = parser.next();
    for (; next && *next; next = parser.next()) requests.push_back(**next);
    if (next) continue;
    requests.push_back({next.error().text});
    break;
  }
  return requests;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  const std::string_view input(reinterpret_cast<const char*>(data) + 1, size - 1);
  const auto requests = parse(input, size);
  CHECK(requests == parse(input, data[0] + 1));
  for (const auto& args : requests) {
    std::string encoded;
    encode_reply(Reply::bulks(args), false, encoded);
    CHECK(!args.empty() && parse(encoded, encoded.size()) == std::vector<Args>{args});
    const auto value = decode_value(args.back());
    CHECK(is_present(value) && decode_value(encode_value(value)) == value);
  }
  return 0;
}
