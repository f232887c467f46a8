#include "cmd/respgate/protocol/parser.h"

#include <gtest/gtest.h>

#include "cmd/respgate/protocol/reply.h"

namespace cantle::respgate {
namespace {

// The requests, then the error if there is one.
std::vector<Args> parse_in_pieces(std::string_view input, size_t piece) {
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

TEST(RespParser, ReadsTheSameRequestsHoweverTheStreamIsDivided) {
  const std::string input =
      "*2\r\n$3\r\nGET\r\n$4\r\na\r\nb\r\n*0\r\n*-1\r\n\r\n  set \"a\\x41\\n\" 'b\\'c'  "
      "\"\"\n*1\r\n$0\r\n\r\n*1\r\n$2\r\nx";
  const std::vector<Args> expected{{"GET", "a\r\nb"}, {"set", "aA\n", "b'c", ""}, {""}};
  for (size_t piece = 1; piece <= input.size(); ++piece) EXPECT_EQ(parse_in_pieces(input, piece), expected);
}

TEST(RespParser, RejectsMalformedAndOversizedRequests) {
  const std::vector<std::pair<std::string, std::string>> cases{
      {"*x\r\n", "invalid multibulk length"},
      {"*600000\r\n", "invalid multibulk length"},
      {"*1\r\n*1\r\n", "expected '$', got '*'"},
      {"*1\r\n$-1\r\n", "invalid bulk length"},
      {"*1\r\n$9223372036854775807\r\n", "invalid bulk length: a request is limited to 16 MiB"},
      {"*1\r\n$1\r\nabc", "expected CRLF after a bulk string"},
      {"get \"a\n", "unbalanced quotes in request"},
      {"get 'a'b\n", "unbalanced quotes in request"},
      {std::string(kLineBytesMax, 'a'), "too big inline request"}};
  for (const auto& [input, error] : cases)
    for (const size_t piece : {1, 1 << 20})
      EXPECT_EQ(parse_in_pieces(input, piece), std::vector<Args>{{"ERR Protocol error: " + error}});
}

TEST(RespReply, TextCannotEndALine) {
  std::string out;
  encode_reply(Reply::array({Reply::error("a\r\n+OK"), Reply::status("b\nc")}), false, out);
  EXPECT_EQ(out, "*2\r\n-a  +OK\r\n+b c\r\n");
}

}  // namespace
}  // namespace cantle::respgate
