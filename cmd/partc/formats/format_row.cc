#include "cmd/partc/formats/format_row.h"

#include "lib/common/base/check.h"
#include "lib/common/base/text.h"

namespace cantle::client {

bool unescape_tsv(std::string_view text, std::string* out) {
  using namespace std::string_view_literals;
  constexpr auto kBytes = "\0\t\n\r\b\f\v\r\\=+-@\xef"sv;
  static_assert(kBytes.size() == kEscapeLetters.size());
  if (text == "\\N") return true;
  while (true) {
    const size_t at = text.find('\\');
    *out += text.substr(0, at);
    if (at == std::string_view::npos) return true;
    const size_t letter = at + 1 < text.size() ? kEscapeLetters.find(text[at + 1]) : std::string_view::npos;
    if (letter == std::string_view::npos) return false;
    *out += kBytes[letter];
    text.remove_prefix(at + 2);
  }
}

RowSplitter::RowSplitter(char delimiter, Escapes escapes, bool padded)
    : delimiter_(delimiter), escapes_(escapes), padded_(padded) {
  // In lenient mode a stray quote would swallow the following rows.
  CHECK(csv_init(&parser_, CSV_STRICT) == 0);
  csv_set_delim(&parser_, static_cast<unsigned char>(delimiter));
  csv_set_blk_size(&parser_, size_t{64} << 10);
  csv_set_term_func(&parser_, [](unsigned char c) -> int { return c == '\n'; });
  csv_set_space_func(&parser_, [](unsigned char) { return 0; });
}

RowSplitter::~RowSplitter() { csv_free(&parser_); }

bool RowSplitter::blank() const {
  return text_.empty() || (size() == 1 && !quoted(0) && base::trim_blanks(text_).empty());
}

base::Result<bool> RowSplitter::add_line(std::string_view line, std::string_view ending) {
  if (!in_field_) {
    text_.clear();
    fields_.clear();
    row_bytes_ = spaces_ = 0;
    unspaced_ = false;
  }
  row_bytes_ += line.size() + 1;
  if (row_bytes_ > kLineMax)
    return base::fail(base::Code::too_large, "the row exceeds the limit of " + std::to_string(kLineMax) +
                                                 " bytes; a closing quote may be missing");
  while (true) {
    in_field_ = in_field_ || (escapes_ == Escapes::quotes && line.starts_with('"'));
    TRY_ASSIGN(const bool more, has_backslashes(escapes_) ? take_escaped(line, ending)
                                : in_field_               ? take_quoted(line, ending)
                                                          : base::Result<bool>(take_plain(line)));
    if (!more) return !in_field_;
    if (size() == kColumnsMax)
      return base::fail(base::Code::too_large, "the row has more than " + std::to_string(kColumnsMax) + " columns");
    if (!padded_ || line.empty()) continue;
    if (line.front() == ' ') {
      line.remove_prefix(1);
      ++spaces_;
    } else if (line.front() != '"' && line.front() != delimiter_) {
      unspaced_ = true;
    }
  }
}

// Returns the number of bytes consumed. libcsv stops before text that follows a closing quote.
size_t RowSplitter::parse(std::string_view text) {
  const auto on_field = [](void* bytes, size_t size, void* splitter) {
    auto& self = *static_cast<RowSplitter*>(splitter);
    self.text_.append(static_cast<const char*>(bytes), size);
    self.fields_.push_back({self.text_.size(), true, false});
    self.in_field_ = false;
  };
  return text.empty() ? 0 : csv_parse(&parser_, text.data(), text.size(), on_field, nullptr, this);
}

base::Result<bool> RowSplitter::take_quoted(std::string_view& line, std::string_view ending) {
  while (!line.empty()) {
    const auto piece = line.substr(0, std::min(line.find(delimiter_), line.size() - 1) + 1);
    const size_t used = parse(piece);
    line.remove_prefix(used);
    if (!in_field_) return true;
    if (used == piece.size()) continue;
    line.remove_prefix(std::min(line.find_first_not_of(' '), line.size()));
    if (!line.empty() && line.front() != delimiter_)
      return base::fail(base::Code::invalid,
                        "text follows a closing quote; double the quotes inside a field, or use --escapes none");
  }
  // An open field takes the line ending as data. A closed one ends only at a newline.
  if (ending.empty() || parse(ending) < ending.size()) parse("\n");
  return false;
}

base::Result<bool> RowSplitter::take_escaped(std::string_view& line, std::string_view ending) {
  bool null = false;
  if (!in_field_) {
    null = line.starts_with("\\N") && (line.size() == 2 || line[2] == delimiter_);
    enclosed_ = escapes_ == Escapes::both && line.starts_with('"');
    if (enclosed_) line.remove_prefix(1);
  }
  // Each round takes the text before the next character that may end the field.
  const char last = enclosed_ ? '"' : delimiter_;
  while (true) {
    auto piece = line.substr(0, line.find(last));
    line.remove_prefix(piece.size());
    const bool escaped = ends_in_escape(piece);
    if (escaped) piece.remove_suffix(1);
    if (!unescape_tsv(piece, &text_)) return base::fail(base::Code::invalid, kBadEscape);
    in_field_ = line.empty() && (escaped || enclosed_);
    if (in_field_) {
      text_ += ending;
      return false;
    }
    if (!escaped && !(enclosed_ && line.starts_with("\"\""))) break;
    text_ += last;
    line.remove_prefix(escaped ? 1 : 2);
  }
  fields_.push_back({text_.size(), enclosed_, null});
  if (enclosed_) line.remove_prefix(1);
  if (line.empty()) return false;
  if (line.front() != delimiter_)
    return base::fail(base::Code::invalid, "text follows a closing quote; use --escapes backslash if quotes are data");
  line.remove_prefix(1);
  return true;
}

bool RowSplitter::take_plain(std::string_view& line) {
  const size_t end = line.find(delimiter_);
  text_ += line.substr(0, end);
  fields_.push_back({text_.size(), false, false});
  if (end == std::string_view::npos) return false;
  line.remove_prefix(end + 1);
  return true;
}

}  // namespace cantle::client
