// RowSplitter: splits the lines of a CSV or TSV file into fields.
#pragma once

#include <csv.h>

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/partc/formats/format.h"
#include "lib/common/base/result.h"

namespace cantle::client {

constexpr size_t kColumnsMax = 16384;

constexpr bool has_backslashes(std::optional<Escapes> escapes) {
  return escapes == Escapes::backslash || escapes == Escapes::both;
}

// Whether the text ends in an odd number of backslashes, the last of which escapes what follows.
constexpr bool ends_in_escape(std::string_view text) {
  return (text.size() - (text.find_last_not_of('\\') + 1)) % 2 != 0;
}

// What MySQL, PostgreSQL and daemon::escape_tsv() write after a backslash, apart from a delimiter, quote or newline.
// 0xef starts a full-width sign or a byte order mark.
constexpr std::string_view kEscapeLetters = "0tnrbfv\r\\=+-@\xef";

constexpr std::string_view kEndOfCopy = "\\.";  // the line after the rows of a PostgreSQL table

// Appends `text` with those escapes decoded. \N, which is NULL, appends nothing. False if it has any other backslash.
bool unescape_tsv(std::string_view text, std::string* out);
constexpr const char* kBadEscape =
    R"(invalid escape (expected one such as \t, \n or \\); use --escapes both if fields are also quoted, )"
    "or --escapes none to read backslashes literally";

class RowSplitter {
 public:
  // With `padded`, one space after each delimiter is part of the delimiter.
  RowSplitter(char delimiter, Escapes escapes, bool padded);
  ~RowSplitter();
  RowSplitter(const RowSplitter&) = delete;
  RowSplitter& operator=(const RowSplitter&) = delete;

  // True if the line completes a row, false if a field continues on the next line and so contains `ending`.
  // Unusable after an error.
  base::Result<bool> add_line(std::string_view line, std::string_view ending);
  bool in_row() const { return in_field_; }
  char delimiter() const { return delimiter_; }

  // The fields of the row that was just completed. Fields past the end are empty.
  size_t size() const { return fields_.size(); }
  std::string_view operator[](size_t i) const {
    if (i >= size()) return "";
    const size_t begin = i == 0 ? 0 : fields_[i - 1].end;
    return std::string_view(text_).substr(begin, fields_[i].end - begin);
  }
  std::string_view text() const { return text_; }  // all fields, concatenated
  bool quoted(size_t i) const { return fields_[i].quoted; }
  bool null(size_t i) const { return fields_[i].null; }
  bool spaced() const { return spaces_ > 0; }  // a delimiter had its space
  bool unspaced() const { return unspaced_; }  // an unquoted field directly follows a delimiter
  bool blank() const;

 private:
  struct Field {
    size_t end;
    bool quoted, null;
  };
  // These consume a field and its delimiter. True if another field follows.
  base::Result<bool> take_quoted(std::string_view& line, std::string_view ending);
  base::Result<bool> take_escaped(std::string_view& line, std::string_view ending);
  bool take_plain(std::string_view& line);
  size_t parse(std::string_view text);

  const char delimiter_;
  const Escapes escapes_;
  const bool padded_;
  csv_parser parser_{};
  std::string text_;
  std::vector<Field> fields_;
  size_t row_bytes_ = 0, spaces_ = 0;
  bool in_field_ = false, unspaced_ = false;
  bool enclosed_ = false;  // the field that take_escaped() is reading started with a quote
};

}  // namespace cantle::client
