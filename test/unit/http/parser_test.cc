#include "lib/common/http/parser.h"

#include <gtest/gtest.h>

namespace cantle::http {
namespace {

// Feeds `text` in pieces. Returns "TARGET=BODY;" for each request, then the status of a rejection.
std::string parse_in_pieces(std::string_view text, size_t piece) {
  Parser parser(100);
  std::string input, result;
  for (size_t at = 0; at < text.size(); at += piece) {
    input += text.substr(at, piece);
    input.erase(0, parser.feed(input));
    while (parser.state() == Parser::State::complete) {
      const auto request = parser.take();
      result += request.target + "=" + request.body + ";";
      EXPECT_FALSE(request.header("trailing"));
      input.erase(0, parser.feed(input));
    }
    if (parser.state() == Parser::State::rejected) return result + std::to_string(parser.rejection().status);
    EXPECT_LT(input.size(), kHeaderBytesMax);  // or the connection would stop reading
  }
  return result;
}

const std::string kPut = "PUT /a HTTP/1.1\r\nHost: h\r\n";
const std::string kChunked = kPut + "Transfer-Encoding: chunked\r\n\r\n";

TEST(HttpParser, the_result_does_not_depend_on_how_the_input_is_cut) {
  const auto text = kPut + "Content-Length: 3\r\n\r\nabc\r\n" + kChunked + "0\r\n\r\n" + kChunked +
                    "2;x=y\r\nde\r\n1\r\nf\r\n0\r\nTrailing: t\r\n\r\nGET /b HTTP/1.0\r\n\r\n";
  for (size_t piece = 1; piece <= text.size(); ++piece)
    EXPECT_EQ(parse_in_pieces(text, piece), "/a=abc;/a=;/a=def;/b=;") << piece;
}

TEST(HttpParser, rejects_ambiguous_and_oversized_requests) {
  const std::string padding(kHeaderBytesMax, 'x'), half(kHeaderBytesMax / 2, 'x');
  std::string many;
  for (size_t i = 0; i < kHeadersMax; ++i) many += "A: b\r\n";
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"GET / HTTP/1.1\r\n\r\n", "400"},
      {kPut + "Content-Length: 1\r\nContent-Length: 2\r\n\r\n", "400"},
      {kPut + "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n", "400"},
      {kPut + "Transfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n", "400"},
      {kPut + "Content-Length: -1\r\n\r\n", "400"},
      {kPut + "Content-Length : 1\r\n\r\n", "400"},
      {kPut + "Content-Length: 18446744073709551617\r\n\r\n", "400"},
      {kPut + "A: b\r\n " + half + "\r\n\r\n", "400"},
      {kChunked + "10000000000000001\r\n", "400"},
      {kPut + "Transfer-Encoding: gzip\r\n\r\n", "501"},
      {kPut + "Content-Length: 101\r\n\r\n", "413"},
      {kChunked + "1\r\na\r\n64\r\n", "413"},
      {"GET /" + padding, "431"},
      {kPut + "A: " + half + "\r\nB: " + half + "\r\n\r\n", "431"},
      {kPut + many + "\r\n", "431"},
      {kChunked + "1;" + padding, "431"},
      {kChunked + "0\r\nA: " + padding, "431"},
  };
  for (const auto& [text, status] : cases)
    for (const size_t piece : {size_t{37}, text.size()})
      EXPECT_EQ(parse_in_pieces(text, piece), status) << text.substr(0, 100);
}

}  // namespace
}  // namespace cantle::http
