#include "lib/common/http/message.h"

#include <strings.h>

#include "lib/common/base/check.h"

namespace cantle::http {

std::optional<std::string_view> Request::header(std::string_view name) const {
  for (const auto& [key, value] : headers)
    if (key == name) return value;
  return std::nullopt;
}

std::string_view Request::path() const { return std::string_view(target).substr(0, target.find('?')); }

std::string_view Request::query() const {
  const auto mark = target.find('?');
  return mark == std::string::npos ? std::string_view() : std::string_view(target).substr(mark + 1);
}

void Response::add_header(std::string_view name, std::string_view value) {
  CHECK(!value.contains('\r') && !value.contains('\n'));
  headers.append(name).append(": ").append(value).append("\r\n");
}

bool equals_ignoring_case(std::string_view a, std::string_view b) {
  return a.size() == b.size() && (a.empty() || ::strncasecmp(a.data(), b.data(), a.size()) == 0);
}

}  // namespace cantle::http
