// Html: a fragment of markup. Strings convert to it by escaping, so a key or name cannot become markup by accident.
#pragma once

#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>

#include "lib/common/base/printable.h"

namespace cantle::zkctl {

class Html {
 public:
  using Attributes = std::initializer_list<std::pair<const char*, std::string>>;

  Html() = default;
  Html(const char* text) : Html(std::string(text)) {}
  Html(const std::string& text) {
    for (const char c : base::printable(text)) {
      if (std::string_view("&<>\"'").find(c) == std::string_view::npos)
        markup_ += c;
      else
        markup_.append("&#").append(std::to_string(c)).append(";");
    }
  }

  // Element and attribute names must be literals.
  static Html element(const char* name, const Html& content, Attributes attributes = {}) {
    Html html;
    html.markup_.append("<").append(name);
    for (const auto& [key, value] : attributes)
      html.markup_.append(" ").append(key).append("=\"").append(Html(value).markup_).append("\"");
    html.markup_.append(">").append(content.markup_).append("</").append(name).append(">");
    return html;
  }

  Html& operator+=(const Html& other) {
    markup_ += other.markup_;
    return *this;
  }
  friend Html operator+(Html left, const Html& right) { return std::move(left += right); }
  const std::string& markup() const { return markup_; }

 private:
  std::string markup_;
};

}  // namespace cantle::zkctl
