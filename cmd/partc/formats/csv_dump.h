// The CSV that partc dump writes: safe to open in a spreadsheet, and read back exactly by partc load.
//
//   key,value,expires_ms,key_b64,value_b64          a spatial table has the column point after key
//
// Text that a spreadsheet would run as a formula gets an apostrophe in front, and so does an apostrophe in that place.
// Bytes that CSV cannot carry go into the base64 column, and leave the text column empty.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/partc/formats/format_row.h"
#include "lib/common/base/result.h"

namespace cantle::client {

std::string csv_dump_header(bool spatial);  // with its newline
bool is_csv_dump_header(const std::vector<std::string>& cells, bool spatial);

// `point` is empty unless the table is spatial.
void write_csv_dump_row(std::string_view key, std::string_view point, std::string_view value,
                        std::optional<uint64_t> expires_ms, std::string* out);
// The row must have all columns. `point` is null unless the table is spatial.
base::Result<Entry> read_csv_dump_row(const RowSplitter& row, std::string* point);

}  // namespace cantle::client
