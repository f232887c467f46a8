// Columns: what each column of a CSV or TSV file holds. Turns a row into a record.
#pragma once

#include <rapidjson/stringbuffer.h>
#include <rapidjson/writer.h>

#include <optional>
#include <string>
#include <vector>

#include "cmd/partc/formats/format_row.h"
#include "cmd/partc/formats/input_point.h"

namespace cantle::client {

class Columns {
 public:
  // `options` must outlive it. Without a header, `first` gives only the number of columns.
  Columns(const ParserOptions& options, const RowSplitter& first, bool has_header);

  // Whether the first row has the columns that identify a record. It may not if the delimiter is wrong.
  bool has_key() const;
  bool key_is_number() const;  // then any row has the key column
  // Finds the fields that the options name. Call it once, before the methods below.
  base::Status resolve();

  bool is_dump() const { return dump_; }
  size_t key() const { return key_; }
  size_t value() const { return value_.value_or(0); }
  // True if the row, which has no line ending, may have lost data.
  bool may_be_cut(const RowSplitter& row) const;
  // `point` receives the text for Parser::emit_at.
  base::Result<Entry> read(const RowSplitter& row, std::string* point);

 private:
  bool pairs() const { return options_.key_field.empty(); }
  size_t pair_width() const { return options_.dimensions == 0 ? 2 : 3; }
  bool width_unknown() const { return options_.short_rows && header_.empty(); }
  bool names_pairs() const;
  void add_numbered(size_t width);
  std::optional<size_t> find(const std::string& name) const;
  base::Result<size_t> locate(const std::string& field, const char* flag) const;
  base::Status resolve_fields();
  base::Status check_row(const RowSplitter& row) const;
  std::string to_json(const RowSplitter& row);

  const ParserOptions& options_;
  const bool semicolons_;
  std::vector<std::string> header_, names_;  // a column without a heading is named by its number
  size_t filled_ = 0;                        // columns of the first row, without empty ones at the end
  size_t key_ = 0, columns_min_ = 0, names_bytes_ = 0;
  std::optional<size_t> value_, ttl_;
  std::vector<size_t> more_keys_, point_;
  bool dump_ = false;
  DecimalSeparators separators_;
  rapidjson::StringBuffer json_;
  rapidjson::Writer<rapidjson::StringBuffer> writer_{json_};
};

}  // namespace cantle::client
