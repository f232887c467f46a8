// Input to respgate: the request parser, and the decoders of stored collections and published messages.
// The first byte chooses the size of the pieces in which the rest arrives.
#include <cctype>
#include <cstdint>

#include "cmd/respgate/data/value.h"
#include "cmd/respgate/protocol/parser.h"
#include "cmd/respgate/protocol/reply.h"
#include "cmd/respgate/pubsub/message.h"
#include "lib/common/base/check.h"
#include "test/support/page_store.h"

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

// fuzz_page.cc covers heads and pages.
void check_flat_round_trip(std::string_view record) {
  PageCache cache(0);
  PageStore store(cache);
  const auto value = decode_value(record, store);
  CHECK(is_present(value));
  if (!std::holds_alternative<std::string>(value) && std::isupper(record[6]) != 0) return;
  const auto encoded = encode_value(value);
  const auto again = decode_value(encoded, store);
  CHECK(again.index() == value.index() && encode_value(again) == encoded);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  const std::string_view input(reinterpret_cast<const char*>(data) + 1, size - 1);
  if (const auto messages = decode_messages(input)) {
    std::string record;
    for (const auto& message : *messages) record += encode_message(message);
    CHECK(record == input);
  }
  const auto requests = parse(input, size);
  CHECK(requests == parse(input, data[0] + 1));
  for (const auto& args : requests) {
    std::string encoded;
    encode_reply(Reply::bulks(args), false, encoded);
    CHECK(!args.empty() && parse(encoded, encoded.size()) == std::vector<Args>{args});
    check_flat_round_trip(args.back());
  }
  return 0;
}
