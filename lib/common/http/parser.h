// Parser: reads HTTP/1.0 and HTTP/1.1 requests from a byte stream with Boost.Beast, which only parser.cc includes.
//
//   input.erase(0, parser.feed(input));
//   if (parser.state() == Parser::State::complete) handle(parser.take());
#pragma once

#include <cstddef>
#include <memory>

#include "lib/common/http/message.h"

namespace cantle::http {

constexpr size_t kHeaderBytesMax = size_t{32} << 10;  // request line and headers; also one chunk header or trailer
constexpr size_t kHeadersMax = 100;

struct Rejection {
  int status = 400;
  std::string text;  // never contains input
};

class Parser {
 public:
  enum class State { header, body, complete, rejected };

  explicit Parser(size_t body_bytes_max);
  ~Parser();

  // Returns the number of bytes consumed, stopping at the end of a request. Pass the rest again with further input.
  size_t feed(std::string_view input);
  State state() const;
  const Request& partial() const;
  const Rejection& rejection() const;
  Request take();  // also starts the next request

 private:
  class Impl;
  const size_t body_bytes_max_;
  std::unique_ptr<Impl> impl_;
};

std::string_view reason_phrase(int status);

}  // namespace cantle::http
