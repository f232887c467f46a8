#include "lib/common/daemon/config_syntax.h"

#include <strings.h>

#include <algorithm>

#include "lib/common/base/printable.h"

namespace cantle::daemon {
namespace {

class ConfigScanner {
 public:
  explicit ConfigScanner(std::string_view text) : rest_(text) {}

  base::Result<std::vector<ConfigLine>> file() {
    std::vector<ConfigLine> settings;
    do {
      if (take(';')) until("\n");
      if (at_line_end()) continue;
      if (take('[')) {
        TRY(section());
      } else {
        TRY_ASSIGN(settings.emplace_back(), setting());
      }
      if (!at_line_end()) return error("unexpected " + base::excerpt(until("\n")) + "; expected name = value");
    } while (take('\n'));
    return settings;
  }

 private:
  base::Status section() {
    const bool doubled = take('[');
    sections_.clear();
    TRY(dotted_name(&sections_));
    if (!take(']') || (doubled && !take(']'))) return error("the section name has no closing ]");
    if (sections_.size() == 1 && ::strcasecmp(sections_[0].c_str(), "default") == 0) sections_.clear();
    return base::ok();
  }

  base::Result<ConfigLine> setting() {
    ConfigLine result;
    result.line = line_;
    result.sections = sections_;
    TRY(dotted_name(&result.sections));
    result.name = result.sections.back();
    result.sections.pop_back();
    result.bare = !take('=');
    if (result.bare) return result;
    const bool list = take('[');
    while (list ? !take(']') : !at_line_end()) {
      if (take(',')) continue;
      if (!at_line_end()) {
        TRY_ASSIGN(result.values.emplace_back(), word(list ? " \t\r\n#,]" : " \t\r\n#,"));
      } else if (!take('\n')) {
        line_ = result.line;
        return error("the list has no closing ]");
      }
    }
    if (!list && result.values.empty()) result.values.emplace_back();
    return result;
  }

  base::Status dotted_name(std::vector<std::string>* parts) {
    do {
      TRY_ASSIGN(parts->emplace_back(), word(" \t\r\n#=.]"));
      if (parts->back().empty()) return error("a name is missing");
    } while (take('.'));
    return base::ok();
  }

  base::Result<std::string> word(std::string_view stops) {
    for (const char quote : {'"', '\''}) {
      if (!take(quote)) continue;
      const auto text = until(std::string{quote, '\n'});
      if (!take(quote)) return error("the closing quote is missing");
      return std::string(text);
    }
    const auto text = until(stops);
    const auto contains = [&](std::string_view part) { return text.contains(part); };
    if (contains("\u00a0")) return error("found a no-break space (U+00A0); replace it with a plain space");
    if (contains("\u201c") || contains("\u201d") || contains("\u2018") || contains("\u2019"))
      return error("found a typographic quote; replace it with \"");
    if (contains("\"")) return error("unexpected quote in " + base::excerpt(text) + "; quote the whole value");
    return std::string(text);
  }

  // Skips blanks, then consumes `c` if it is next.
  bool take(char c) {
    rest_.remove_prefix(std::min(rest_.find_first_not_of(" \t\r"), rest_.size()));
    if (!rest_.starts_with(c)) return false;
    rest_.remove_prefix(1);
    if (c == '\n') ++line_;
    return true;
  }
  std::string_view until(std::string_view stops) {
    const auto text = rest_.substr(0, rest_.find_first_of(stops));
    rest_.remove_prefix(text.size());
    return text;
  }
  bool at_line_end() {
    if (take('#')) until("\n");
    return rest_.empty() || rest_.front() == '\n';
  }
  std::unexpected<base::Error> error(const std::string& what) const {
    return base::fail(base::Code::identity, "line " + std::to_string(line_) + ": " + what);
  }

  std::string_view rest_;
  std::vector<std::string> sections_;
  uint64_t line_ = 1;
};

}  // namespace

base::Result<std::vector<ConfigLine>> parse_config(std::string_view text) { return ConfigScanner(text).file(); }

}  // namespace cantle::daemon
