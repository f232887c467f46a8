#include "lib/common/http/parser.h"

// Beast 1.74 has an assertion that fails on valid input: an empty chunked body that arrives in pieces.
#define BOOST_DISABLE_ASSERTS
#include <boost/version.hpp>
#if BOOST_VERSION < 108100
#define BOOST_BEAST_USE_STD_STRING_VIEW
#endif

#include <algorithm>
#include <boost/beast/http/basic_parser.hpp>
#include <boost/beast/http/status.hpp>
#include <cctype>
#include <limits>
#include <stdexcept>

namespace cantle::http {

namespace beast = boost::beast::http;
using BeastView = boost::beast::string_view;  // std::string_view only before Boost 1.81

class Parser::Impl final : private beast::basic_parser<true> {
 public:
  explicit Impl(size_t body_bytes_max) : body_bytes_max_(body_bytes_max) {
    // Both limits are enforced here. Beast's header limit applies to each call rather than to the request.
    header_limit(std::numeric_limits<uint32_t>::max());
    body_limit(std::numeric_limits<uint64_t>::max());
  }

  size_t feed(std::string_view input) {
    size_t used = got_some() ? 0 : std::min(input.find_first_not_of("\r\n"), input.size());
    while (used < input.size() && (state == State::header || state == State::body)) {
      const size_t room = kHeaderBytesMax - (state == State::header ? header_bytes_ : 0);
      const auto piece = input.substr(used, room);
      ErrorCode error;
      const size_t count = parse(piece, error);
      used += count;
      header_bytes_ += count;
      if (!error) continue;
      if (error != beast::error::need_more)
        reject(400, "malformed HTTP request: " + error.message());
      else if (count > 0 && state == State::body)
        continue;
      else if (piece.size() == room)
        reject(431, "the request line and headers exceed the limit of " + std::to_string(kHeaderBytesMax) + " bytes");
      break;
    }
    return used;
  }

  State state = State::header;
  Request request;
  Rejection rejection;

 private:
  using ErrorCode = boost::beast::error_code;

  size_t parse(std::string_view piece, ErrorCode& error) {
    try {
      return put(boost::asio::const_buffer(piece.data(), piece.size()), error);
    } catch (const std::length_error&) {  // a long folded header
      error = beast::error::bad_obs_fold;
      return 0;
    }
  }

  void reject(int status, std::string text) {
    if (std::exchange(state, State::rejected) != State::rejected) rejection = {status, std::move(text)};
  }

  void expect_body(uint64_t bytes) {
    if (bytes > body_bytes_max_ - request.body.size())
      reject(413, "the request body exceeds the limit of " + std::to_string(body_bytes_max_) + " bytes");
  }

  void on_request_impl(beast::verb, BeastView method, BeastView target, int version, ErrorCode&) override {
    request.method = method;
    request.target = target;
    request.http_1_0 = version < 11;
  }

  void on_field_impl(beast::field, BeastView name, BeastView value, ErrorCode&) override {
    if (state != State::header) return;  // trailers are ignored
    if (++fields_ > kHeadersMax)
      return reject(431, "the request has more than " + std::to_string(kHeadersMax) + " headers");
    std::string key(name);
    for (char& c : key) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
    auto& headers = request.headers;
    const auto same = std::find_if(headers.begin(), headers.end(), [&](const auto& h) { return h.first == key; });
    if (same == headers.end())
      headers.emplace_back(std::move(key), value);
    else
      same->second.append(", ").append(value);
  }

  void on_header_impl(ErrorCode&) override {
    if (state == State::rejected) return;
    state = State::body;
    request.keep_alive = keep_alive();
    const auto encoding = request.header("transfer-encoding");
    if (encoding && (request.http_1_0 || !equals_ignoring_case(*encoding, "chunked")))
      reject(501, "the only supported Transfer-Encoding is chunked, with HTTP/1.1");
    if (!request.http_1_0 && !request.header("host")) reject(400, "the Host header is missing");
    expect_body(content_length().value_or(0));
    convert_absolute_target();
  }

  // The authority in a target such as http://host/path replaces the Host header (RFC 9112, section 3.2.2).
  void convert_absolute_target() {
    auto& target = request.target;
    const auto scheme = std::string_view(target).substr(0, target.find("://"));
    if (scheme == target || (!equals_ignoring_case(scheme, "http") && !equals_ignoring_case(scheme, "https"))) return;
    target.erase(0, scheme.size() + 3);
    auto host = target.substr(0, target.find_first_of("/?"));
    if (host.empty() || host.contains('@'))
      return reject(400, "a URL in the request line must have a host and no user name");
    target.erase(0, host.size());
    if (!target.starts_with('/')) target.insert(0, 1, '/');
    std::erase_if(request.headers, [](const auto& header) { return header.first == "host"; });
    request.headers.emplace_back("host", std::move(host));
  }

  size_t on_body_impl(BeastView bytes, ErrorCode&) override {
    request.body += bytes;
    return bytes.size();
  }
  void on_chunk_header_impl(uint64_t size, BeastView, ErrorCode&) override { expect_body(size); }
  size_t on_chunk_body_impl(uint64_t, BeastView bytes, ErrorCode& error) override { return on_body_impl(bytes, error); }
  void on_finish_impl(ErrorCode&) override {
    if (state == State::body) state = State::complete;
  }
  void on_body_init_impl(const boost::optional<uint64_t>&, ErrorCode&) override {}
  void on_response_impl(int, BeastView, int, ErrorCode&) override {}

  const size_t body_bytes_max_;
  size_t header_bytes_ = 0, fields_ = 0;
};

Parser::Parser(size_t body_bytes_max)
    : body_bytes_max_(body_bytes_max), impl_(std::make_unique<Impl>(body_bytes_max)) {}
Parser::~Parser() = default;

size_t Parser::feed(std::string_view input) { return impl_->feed(input); }
Parser::State Parser::state() const { return impl_->state; }
const Request& Parser::partial() const { return impl_->request; }
const Rejection& Parser::rejection() const { return impl_->rejection; }
Request Parser::take() { return std::move(std::exchange(impl_, std::make_unique<Impl>(body_bytes_max_))->request); }

std::string_view reason_phrase(int status) { return beast::obsolete_reason(static_cast<beast::status>(status)); }

}  // namespace cantle::http
