// HTTP requests and responses as plain values.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace cantle::http {

struct Request {
  std::string method, target, body;
  std::vector<std::pair<std::string, std::string>> headers;  // lower-case names; repeats are joined with ", "
  bool http_1_0 = false, keep_alive = true;

  std::optional<std::string_view> header(std::string_view name) const;
  // The target before and after its '?', still percent-encoded.
  std::string_view path() const;
  std::string_view query() const;
};

struct Response {
  int status = 200;
  std::string_view content_type = "application/json";  // a literal
  std::string body{};
  std::string headers{};  // formatted lines

  // The value must not contain a line break.
  void add_header(std::string_view name, std::string_view value);
};

bool equals_ignoring_case(std::string_view a, std::string_view b);

}  // namespace cantle::http
