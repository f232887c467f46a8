// Finds the places where a CSV or TSV file can be read in two ways. The parser then stops and names a flag.
#pragma once

#include <string_view>

#include "cmd/partc/formats/format_row.h"

namespace cantle::client {

constexpr const char* kHasNul =
    "the text contains NUL bytes; UTF-16 without a byte order mark needs --encoding utf-16le or utf-16be";

// Key-value TSV has no column name to recognize a header by. False only if the first record is evidently data, like
// order-1 before order-2. `next_key` is empty if there is no second row.
bool may_be_header(const Entry& first, std::string_view next_key, std::string_view next_value);

// True for a row that has a number, and a label such as "Total (3 items)" in its first column or in column `key`.
bool may_be_totals(const RowSplitter& row, size_t key);

// True if --last-row skip may drop the row. This also covers a sum without a key, the row "All" of pandas, and the
// footer "(3 rows)" of psql.
bool is_summary(const RowSplitter& row, size_t key);

// True if MySQL, PostgreSQL or partc dump could have written every backslash in the line as an escape, with one of
// these delimiters. Such a line has two readings. C:\Users has only one.
bool may_be_escaped(std::string_view line, std::string_view delimiters);

// True if a quoted field had a doubled quote, which shows that the row is CSV. MySQL writes \" instead.
bool has_doubled_quote(const RowSplitter& row);

// True if partc dump wrote this row, and its only escapes are those before formulas.
bool has_only_formula_escapes(const RowSplitter& row);

}  // namespace cantle::client
