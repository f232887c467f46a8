#include "cmd/respgate/protocol/parser.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "cmd/respgate/protocol/numbers.h"
#include "lib/common/base/integer.h"

namespace cantle::respgate {

namespace {

constexpr size_t kArgumentOverhead = sizeof(std::string);

auto protocol_error(const std::string& what) {
  return base::fail(base::Code::malformed, "ERR Protocol error: " + what);
}

bool is_blank(char c) { return std::isspace(static_cast<unsigned char>(c)) != 0; }

// Consumes what follows a backslash in double quotes.
char take_escape(std::string_view& text) {
  const bool hex = text.size() >= 3 && text[0] == 'x';
  if (const auto byte = base::parse_integer<unsigned char>(hex ? text.substr(1, 2) : "", 16)) {
    text.remove_prefix(3);
    return static_cast<char>(*byte);
  }
  const char c = text[0];
  text.remove_prefix(1);
  const size_t known = std::string_view("nrtba").find(c);
  return known == std::string_view::npos ? c : "\n\r\t\b\a"[known];
}

// Consumes one word of an inline command. Nothing: a quote is not closed, or is not followed by a blank.
std::optional<std::string> take_word(std::string_view& text) {
  std::string word;
  char quote = 0;
  while (!text.empty() && (quote != 0 || !is_blank(text[0]))) {
    const char c = text[0];
    text.remove_prefix(1);
    if (quote == 0 && (c == '"' || c == '\''))
      quote = c;
    else if (quote != 0 && c == quote)
      return text.empty() || is_blank(text[0]) ? std::optional(word) : std::nullopt;
    else if (c == '\\' && !text.empty() && (quote == '"' || (quote == '\'' && text[0] == '\'')))
      word += take_escape(text);
    else
      word += c;
  }
  return quote == 0 ? std::optional(word) : std::nullopt;
}

base::Result<Args> split_inline(std::string_view line) {
  Args args;
  while (!line.empty()) {
    if (is_blank(line[0]))
      line.remove_prefix(1);
    else if (auto word = take_word(line))
      args.push_back(std::move(*word));
    else
      return protocol_error("unbalanced quotes in request");
  }
  return args;
}

}  // namespace

size_t size_of(const Args& args) {
  size_t bytes = 0;
  for (const auto& arg : args) bytes += kArgumentOverhead + arg.size();
  return bytes;
}

void Parser::feed(std::string_view bytes) {
  if (position_ > input_.size() / 2) compact();
  input_ += bytes;
}

void Parser::compact() {
  input_.erase(0, std::exchange(position_, 0));
  if (input_.capacity() > 4 * input_.size() + 1024) input_.shrink_to_fit();
}

base::Result<std::optional<Args>> Parser::next() {
  while (args_.empty() || args_left_ > 0) {
    TRY_ASSIGN(const bool advanced, args_left_ == 0 ? read_header() : read_argument());
    if (advanced) continue;
    compact();
    return std::nullopt;
  }
  args_bytes_ = 0;
  return std::exchange(args_, {});
}

base::Result<std::optional<std::string_view>> Parser::read_line(const char* what) {
  const auto rest = std::string_view(input_).substr(position_, kLineBytesMax);
  const size_t end = rest.find('\n', searched_);
  if (end == std::string_view::npos) {
    searched_ = rest.size();
    if (rest.size() == kLineBytesMax) return protocol_error(std::string("too big ") + what);
    return std::nullopt;
  }
  searched_ = 0;
  position_ += end + 1;
  return rest.substr(0, end > 0 && rest[end - 1] == '\r' ? end - 1 : end);
}

base::Result<bool> Parser::read_header() {
  if (position_ == input_.size()) return false;
  const bool array = input_[position_] == '*';
  TRY_ASSIGN(const auto line, read_line(array ? "mbulk count string" : "inline request"));
  if (!line) return false;
  if (!array) {
    TRY_ASSIGN(args_, split_inline(*line));
    return true;
  }
  const auto count = parse_integer(line->substr(1));
  if (!count || *count > static_cast<int64_t>(kRequestBytesMax / kArgumentOverhead))
    return protocol_error("invalid multibulk length");
  args_left_ = static_cast<size_t>(std::max<int64_t>(*count, 0));
  args_.reserve(std::min<size_t>(args_left_, 8));
  return true;
}

base::Result<bool> Parser::read_argument() {
  if (!length_) {
    TRY_ASSIGN(const auto line, read_line("bulk count string"));
    if (!line) return false;
    if (!line->starts_with('$')) return protocol_error("expected '$', got '" + std::string(line->substr(0, 1)) + "'");
    const auto length = parse_integer(line->substr(1));
    if (!length || *length < 0) return protocol_error("invalid bulk length");
    if (args_bytes_ + kArgumentOverhead + static_cast<size_t>(*length) > kRequestBytesMax)
      return base::fail(base::Code::too_large,
                        "ERR Protocol error: invalid bulk length: a request is limited to 16 MiB");
    length_ = *length;
  }
  if (input_.size() - position_ < *length_ + 2) return false;
  if (input_[position_ + *length_] != '\r' || input_[position_ + *length_ + 1] != '\n')
    return protocol_error("expected CRLF after a bulk string");
  args_.emplace_back(input_.data() + position_, *length_);
  args_bytes_ += kArgumentOverhead + *length_;
  position_ += *length_ + 2;
  length_.reset();
  --args_left_;
  return true;
}

}  // namespace cantle::respgate
