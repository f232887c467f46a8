#include "cmd/partc/formats/format_row.h"

#include "lib/common/base/check.h"
#include "lib/common/base/text.h"

namespace cantle::client {

constexpr unsigned char kCsvOptions = CSV_STRICT | CSV_REPALL_NL;

RowSplitter::RowSplitter(char delimiter, Escapes escapes, bool padded)
    : delimiter_(delimiter), escapes_(escapes), padded_(padded) {
  CHECK(csv_init(&parser_, kCsvOptions) == 0);
  csv_set_delim(&parser_, static_cast<unsigned char>(delimiter));
  csv_set_blk_size(&parser_, size_t{64} << 10);
  csv_set_term_func(&parser_, [](unsigned char c) -> int { return c == '\n'; });
  if (!padded) csv_set_space_func(&parser_, [](unsigned char) { return 0; });
}

RowSplitter::~RowSplitter() { csv_free(&parser_); }

base::Result<bool> RowSplitter::add_line(std::string_view line) {
  if (!in_row_) {
    text_.clear();
    ends_.clear();
    row_bytes_ = 0;
  }
  row_bytes_ += line.size() + 1;
  if (row_bytes_ > kLineMax)
    return base::fail(base::Code::too_large, "the row exceeds the limit of " + std::to_string(kLineMax) +
                                                 " bytes; a closing quote may be missing");
  if (escapes_ == Escapes::quotes && (in_row_ || line.find('"') != std::string_view::npos)) {
    in_row_ = true;
    TRY(split_quoted(line));
    TRY(split_quoted("\n"));
  } else {
    TRY(split_unquoted(line));
  }
  if (size() > kColumnsMax)
    return base::fail(base::Code::too_large, "the row has more than " + std::to_string(kColumnsMax) + " columns");
  return !in_row_;
}

void RowSplitter::end_field() {
  if (ends_.size() <= kColumnsMax) ends_.push_back(text_.size());
}

base::Status RowSplitter::split_quoted(std::string_view text) {
  const auto on_field = [](void* bytes, size_t size, void* self) {
    static_cast<RowSplitter*>(self)->text_.append(static_cast<const char*>(bytes), size);
    static_cast<RowSplitter*>(self)->end_field();
  };
  const auto on_row = [](int, void* self) { static_cast<RowSplitter*>(self)->in_row_ = false; };
  while (!text.empty()) {
    text.remove_prefix(csv_parse(&parser_, text.data(), text.size(), on_field, on_row, this));
    if (text.empty()) break;
    // Strict mode also stops at two harmless things: a space after a closing quote, and a quote inside an unquoted
    // field (5" pipe). Lenient mode is not an option, because there a stray quote swallows the following rows.
    const size_t spaces = std::min(text.find_first_not_of(' '), text.size());
    if (parser_.quoted == 0) {
      csv_set_opts(&parser_, CSV_REPALL_NL);
      CHECK(csv_parse(&parser_, text.data(), 1, on_field, on_row, this) == 1);
      csv_set_opts(&parser_, kCsvOptions);
      text.remove_prefix(1);
    } else if (spaces > 0 && (spaces == text.size() || text[spaces] == delimiter_)) {
      text.remove_prefix(spaces);
    } else {
      return base::fail(base::Code::invalid,
                        "text follows a closing quote; double the quotes inside a field, or use --escapes none");
    }
  }
  return base::ok();
}

base::Status RowSplitter::split_unquoted(std::string_view line) {
  while (true) {
    const size_t end = line.find(delimiter_);
    const auto field = padded_ ? base::trim_blanks(line.substr(0, end)) : line.substr(0, end);
    if (escapes_ != Escapes::backslash)
      text_ += field;
    else if (!unescape_tsv(field, &text_))
      return base::fail(base::Code::invalid, kBadEscape);
    end_field();
    if (end == std::string_view::npos) return base::ok();
    line.remove_prefix(end + 1);
  }
}

}  // namespace cantle::client
