// Escapes text for tab-separated output, so that it stays one cell and a spreadsheet does not run it.
#pragma once

#include <string>
#include <string_view>

namespace cantle::daemon {

// True if `text` starts with = + - or @, also in full width. Numbers such as -5 and -1.5,2e3 are not formulas.
bool starts_formula(std::string_view text);

// Writes a tab, newline, carriage return and backslash as \t \n \r \\, and puts a backslash before a formula.
// PostgreSQL's COPY reads the same escapes.
std::string escape_tsv(std::string_view text);

}  // namespace cantle::daemon
