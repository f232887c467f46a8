#include "cmd/partc/formats/columns.h"

#include <strings.h>

#include <algorithm>
#include <set>

#include "cmd/partc/formats/csv_dump.h"
#include "cmd/partc/formats/input_expiry.h"
#include "lib/common/base/integer.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"
#include "lib/common/base/utf8.h"

namespace cantle::client {
namespace {

std::unexpected<base::Error> bad_columns(const std::string& why) { return base::fail(base::Code::invalid, why); }

size_t filled_width(const RowSplitter& row) {
  size_t width = row.size();
  while (width > 0 && row[width - 1].empty()) --width;
  return width;
}

}  // namespace

Columns::Columns(const ParserOptions& options, const RowSplitter& first, bool has_header)
    : options_(options),
      semicolons_(first.delimiter() == ';'),
      filled_(filled_width(first)),
      separators_(options.decimal_comma) {
  if (!has_header) {
    add_numbered(pairs() && options.delimiter != 0 ? pair_width() : first.size());
    columns_min_ = names_.size();
    return;
  }
  for (size_t i = 0; i < first.size(); ++i) header_.emplace_back(base::trim_blanks(first[i]));
  const std::set<std::string> headings(header_.begin(), header_.end());
  for (const auto& heading : header_) {
    const auto number = std::to_string(names_.size() + 1);
    names_.push_back(!heading.empty() ? heading : headings.contains(number) ? "_" + number : number);
    names_bytes_ += heading.size();
    if (!heading.empty()) columns_min_ = names_.size();
  }
  dump_ = pairs() && is_csv_dump_header({header_.begin(), header_.begin() + static_cast<ptrdiff_t>(filled_)},
                                        options.dimensions != 0);
}

void Columns::add_numbered(size_t width) {
  while (names_.size() < width) names_.push_back(std::to_string(names_.size() + 1));
}

// An exact match wins. Otherwise case is ignored, if that leaves one candidate.
std::optional<size_t> Columns::find(const std::string& name) const {
  if (const auto it = std::ranges::find(names_, name); it != names_.end()) return it - names_.begin();
  const auto similar = [&](const std::string& other) {
    return other.size() == name.size() && ::strcasecmp(other.c_str(), name.c_str()) == 0;
  };
  if (std::ranges::count_if(names_, similar) != 1) return std::nullopt;
  return std::ranges::find_if(names_, similar) - names_.begin();
}

// By name, otherwise by number.
base::Result<size_t> Columns::locate(const std::string& field, const char* flag) const {
  if (const auto column = find(field)) return *column;
  const size_t number = field.starts_with('0') ? 0 : base::parse_integer<size_t>(field).value_or(0);
  if (number != 0 && number <= (width_unknown() ? kColumnsMax : names_.size())) return number - 1;
  return bad_columns("no column " + base::excerpt(field) + "; check " + flag);
}

bool Columns::names_pairs() const {
  return find("key") && find("value") && (options_.dimensions == 0 || find("point"));
}

bool Columns::has_key() const {
  if (!pairs()) return locate(options_.key_field, "").has_value();
  if (dump_) return true;
  if (!options_.ttl_field.empty()) return filled_ == pair_width() + 1 && names_pairs();
  if (header_.empty() || options_.header) return filled_ <= pair_width() && names_.size() >= pair_width();
  return filled_ == pair_width() && names_pairs();
}

bool Columns::key_is_number() const {
  return base::parse_integer<size_t>(options_.key_field).value_or(SIZE_MAX) <= names_.size();
}

base::Status Columns::resolve() {
  std::set<std::string_view> seen;
  for (const auto& name : names_) {
    if (!base::is_utf8(name)) return bad_columns(kNotUtf8);
    if (!seen.insert(name).second)
      return bad_columns("column " + base::excerpt(name) +
                         " appears twice; rename one, or use --skip-lines and --no-header");
  }
  if (!options_.ttl_field.empty()) {
    TRY_ASSIGN(ttl_, locate(options_.ttl_field, options_.ttl_flag()));
  }
  if (!pairs()) return resolve_fields();
  const bool named = names_pairs();
  key_ = named ? *find("key") : 0;
  value_ = named ? *find("value") : pair_width() - 1;
  if (options_.dimensions != 0) point_ = {named ? *find("point") : 1};
  if (dump_) return base::ok();
  columns_min_ = std::max(pair_width(), filled_);
  names_.resize(columns_min_);
  if (ttl_ >= columns_min_) return bad_columns(std::string("no such column; check ") + options_.ttl_flag());
  return base::ok();
}

base::Status Columns::resolve_fields() {
  TRY_ASSIGN(key_, locate(options_.key_field, "--key-field"));
  for (const auto& field : options_.more_key_fields) {
    TRY_ASSIGN(more_keys_.emplace_back(), locate(field, "--key-fields"));
  }
  if (!options_.value_field.empty()) {
    TRY_ASSIGN(value_, locate(options_.value_field, "--value-field"));
  }
  for (const auto& field : options_.point_fields) {
    TRY_ASSIGN(point_.emplace_back(), locate(field, "--point-fields"));
    columns_min_ = std::max(columns_min_, point_.back() + 1);
  }
  columns_min_ = std::max({columns_min_, value() + 1, ttl_.value_or(0) + 1});
  add_numbered(columns_min_);
  return base::ok();
}

// A dump has a binary value in its last column, and leaves the value column empty.
bool Columns::may_be_cut(const RowSplitter& row) const {
  return row.size() < columns_min_ || (dump_ && row[value()].empty());
}

base::Status Columns::check_row(const RowSplitter& row) const {
  if (row.size() <= key_)
    return bad_columns("the row ends before the key in column " + std::to_string(key_ + 1) +
                       "; check the quoting and --delimiter");
  const bool too_few = row.size() < columns_min_ && !options_.short_rows;
  if (too_few || filled_width(row) > names_.size()) {
    const char* advice = too_few || (header_.empty() && !pairs())
                             ? "use --short-rows if rows omit trailing columns, or "
                         : pairs() ? "choose the key column with --key-field, or "
                                   : "";
    return bad_columns("expected " + std::to_string(names_.size()) + " columns but found " +
                       std::to_string(row.size()) + "; " + advice + "check the quoting and --delimiter");
  }
  // Concatenated exports repeat the header, each time with its byte order mark.
  bool repeated = header_.size() > 1 && (row[0] == header_[0] || row[0].starts_with("\ufeff"));
  for (size_t i = 1; repeated && i < header_.size(); ++i) repeated = row[i] == header_[i];
  return repeated ? bad_columns("the row repeats the header") : base::ok();
}

base::Result<Entry> Columns::read(const RowSplitter& row, std::string* point) {
  if (width_unknown() && !pairs()) add_numbered(row.size());
  TRY(check_row(row));
  if (dump_) return read_csv_dump_row(row, options_.dimensions != 0 ? point : nullptr);
  Entry entry{.key = std::string(row[key_]), .value = value_ ? std::string(row[*value_]) : to_json(row)};
  if (!more_keys_.empty()) {
    std::vector<std::string> parts{entry.key};
    for (const size_t column : more_keys_) parts.emplace_back(row[column]);
    TRY_ASSIGN(entry.key, join_key(options_, parts));
  }
  if (ttl_) TRY(set_lifetime(entry, options_, names_[*ttl_], row[*ttl_]));
  if (point_.empty()) return entry;
  std::vector<std::string_view> fields;
  fields.reserve(point_.size());
  for (const size_t column : point_) fields.push_back(row[column]);
  if (fields.size() == options_.dimensions) TRY(separators_.add(fields));
  // Where semicolons separate the fields, the comma is the decimal separator, unless the file shows otherwise.
  const bool decimal_comma = options_.decimal_comma || (semicolons_ && !separators_.saw_point());
  TRY_ASSIGN(*point, input_point(fields, options_.dimensions, decimal_comma));
  return entry;
}

std::string Columns::to_json(const RowSplitter& row) {
  // A check needs the value only if it might be too large. JSON takes at most 6 bytes for one.
  if (options_.check_only && 6 * (row.text().size() + names_bytes_ + 3 * row.size()) < model::kValueMax) return "";
  json_.Clear();
  writer_.Reset(json_);
  writer_.StartObject();
  for (size_t i = 0; i < std::min(row.size(), names_.size()); ++i) {
    if (i < header_.size() && header_[i].empty() && row[i].empty()) continue;
    writer_.Key(names_[i].data(), static_cast<rapidjson::SizeType>(names_[i].size()));
    row.null(i) ? writer_.Null() : writer_.String(row[i].data(), static_cast<rapidjson::SizeType>(row[i].size()));
  }
  writer_.EndObject();
  return {json_.GetString(), json_.GetSize()};
}

}  // namespace cantle::client
