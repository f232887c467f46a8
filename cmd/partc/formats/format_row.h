// RowSplitter: splits the lines of a CSV or TSV file into fields.
#pragma once

#include <csv.h>

#include <string>
#include <string_view>
#include <vector>

#include "cmd/partc/formats/format.h"
#include "lib/common/base/result.h"

namespace cantle::client {

constexpr size_t kColumnsMax = 16384;

// Appends `text` with \t \n \r and \\ decoded. False if it has any other backslash.
bool unescape_tsv(std::string_view text, std::string* out);
constexpr const char* kBadEscape =
    R"(invalid escape (expected \t, \n, \r or \\); use --escapes none to read backslashes literally)";

class RowSplitter {
 public:
  // With `padded`, spaces around unquoted fields are dropped.
  RowSplitter(char delimiter, Escapes escapes, bool padded);
  ~RowSplitter();
  RowSplitter(const RowSplitter&) = delete;
  RowSplitter& operator=(const RowSplitter&) = delete;

  // True if the line completes a row, false if a quoted field continues on the next line. Unusable after an error.
  base::Result<bool> add_line(std::string_view line);
  bool in_row() const { return in_row_; }

  // The fields of the row that was just completed. Fields past the end are empty.
  size_t size() const { return ends_.size(); }
  std::string_view operator[](size_t i) const {
    if (i >= size()) return "";
    const size_t begin = i == 0 ? 0 : ends_[i - 1];
    return std::string_view(text_).substr(begin, ends_[i] - begin);
  }

 private:
  base::Status split_quoted(std::string_view text);
  base::Status split_unquoted(std::string_view line);
  void end_field();

  const char delimiter_;
  const Escapes escapes_;
  const bool padded_;
  csv_parser parser_{};
  std::string text_;  // the fields, concatenated
  std::vector<size_t> ends_;
  size_t row_bytes_ = 0;
  bool in_row_ = false;
};

}  // namespace cantle::client
