#include "cmd/partc/formats/format_row.h"

#include "lib/common/base/check.h"
#include "lib/common/base/text.h"

namespace cantle::client {

bool unescape_tsv(std::string_view text, std::string* out) {
  // 0xef starts a full-width sign or a byte order mark.
  constexpr std::string_view kLetters = "tnrbfv\\=+-@\xef", kBytes = "\t\n\r\b\f\v\\=+-@\xef";
  if (text == "\\N") return true;
  while (true) {
    const size_t at = text.find('\\');
    *out += text.substr(0, at);
    if (at == std::string_view::npos) return true;
    const size_t letter = at + 1 < text.size() ? kLetters.find(text[at + 1]) : std::string_view::npos;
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
  if (!in_quotes_) {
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
    in_quotes_ = in_quotes_ || (escapes_ == Escapes::quotes && line.starts_with('"'));
    TRY_ASSIGN(const bool more, in_quotes_ ? take_quoted(line, ending) : take_unquoted(line));
    if (!more) return !in_quotes_;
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
    self.in_quotes_ = false;
  };
  return text.empty() ? 0 : csv_parse(&parser_, text.data(), text.size(), on_field, nullptr, this);
}

base::Result<bool> RowSplitter::take_quoted(std::string_view& line, std::string_view ending) {
  while (!line.empty()) {
    const auto piece = line.substr(0, std::min(line.find(delimiter_), line.size() - 1) + 1);
    const size_t used = parse(piece);
    line.remove_prefix(used);
    if (!in_quotes_) return true;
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

base::Result<bool> RowSplitter::take_unquoted(std::string_view& line) {
  const size_t end = line.find(delimiter_);
  const auto field = line.substr(0, end);
  if (escapes_ != Escapes::backslash)
    text_ += field;
  else if (!unescape_tsv(field, &text_))
    return base::fail(base::Code::invalid, kBadEscape);
  fields_.push_back({text_.size(), false, escapes_ == Escapes::backslash && field == "\\N"});
  if (end == std::string_view::npos) return false;
  line.remove_prefix(end + 1);
  return true;
}

}  // namespace cantle::client
