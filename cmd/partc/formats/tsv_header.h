// Recognizes the header of a two-column TSV file, which has no key field to find it by.
#pragma once

#include <string>
#include <vector>

namespace cantle::client {

// True if the first of these lines has common column names, or a different kind of text than the lines below it.
bool starts_with_tsv_header(const std::vector<std::string>& lines);

}  // namespace cantle::client
