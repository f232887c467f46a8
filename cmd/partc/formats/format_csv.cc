// CSV, and TSV with named columns: finds the header and the delimiter, then turns each row into a record.
#include <rapidjson/stringbuffer.h>
#include <rapidjson/writer.h>
#include <strings.h>

#include <algorithm>
#include <set>

#include "cmd/partc/formats/csv_dump.h"
#include "cmd/partc/formats/format_row.h"
#include "cmd/partc/formats/input_point.h"
#include "lib/common/base/integer.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"
#include "lib/common/base/utf8.h"

namespace cantle::client {
namespace {

constexpr size_t kTitleLinesMax = 100;

using Cells = std::vector<std::string>;

// An exact match wins. Otherwise case is ignored, if that leaves one candidate.
std::optional<size_t> find_column(const Cells& names, const std::string& name) {
  if (const auto it = std::find(names.begin(), names.end(), name); it != names.end()) return it - names.begin();
  const auto similar = [&](const std::string& other) {
    return other.size() == name.size() && ::strcasecmp(other.c_str(), name.c_str()) == 0;
  };
  if (std::count_if(names.begin(), names.end(), similar) != 1) return std::nullopt;
  return std::find_if(names.begin(), names.end(), similar) - names.begin();
}

size_t count_filled(const Cells& cells) { return cells.size() - std::count(cells.begin(), cells.end(), ""); }

// Counts an unnamed first column too, so that the header ",city" is as wide as its rows.
size_t row_width(const Cells& cells) {
  const size_t filled = count_filled(cells);
  return filled > 0 && filled + 1 == cells.size() && cells.front().empty() ? cells.size() : filled;
}

// 0 unless `name` is a column number.
size_t column_number(std::string_view name) {
  return name.starts_with('0') ? 0 : base::parse_integer<size_t>(name).value_or(0);
}

bool is_numeric_cell(const std::string& cell) {
  return !cell.empty() && cell.find_first_not_of("0123456789+-.,") == std::string::npos;
}

bool names_a_total(std::string_view cell) {
  const std::string word(base::trim_blanks(cell.substr(0, cell.find(':'))));
  constexpr const char* kWords[] = {"total", "totals", "grand total", "sum"};
  return std::any_of(std::begin(kWords), std::end(kWords), [&](auto w) { return ::strcasecmp(word.c_str(), w) == 0; });
}

class CsvParser final : public Parser {
 public:
  CsvParser(const ParserOptions& given, Sink sink)
      : Parser(std::move(sink), given),
        escapes_(given.escapes.value_or(Escapes::quotes)),
        has_header_(given.header.value_or(true)),
        pairs_(given.key_field.empty()),
        key_name_(pairs_ ? "key" : given.key_field),
        key_number_(column_number(key_name_)) {
    for (const char c : given.delimiter ? std::string(1, given.delimiter) : "\t,;|") candidates_.push_back({c});
  }

 private:
  // How the first row reads with one of the possible delimiters.
  struct Candidate {
    char delimiter;
    std::unique_ptr<RowSplitter> splitter{};
    Cells cells{};
    size_t widest_title = 0;  // in non-empty cells
  };

  void line(std::string_view text, bool) override {
    if (!rows_) return look_for_first_row(text);
    if (!rows_->in_row()) begins_ = line_number();
    const auto complete = rows_->add_line(text);
    if (!complete) return stop(begins_, complete.error().text, complete.error().code);
    if (*complete) take_row(*rows_);
  }
  void long_line(uint64_t at, std::string why) override { stop(at, why, base::Code::too_large); }
  void end() override {
    if (rows_ && rows_->in_row())
      stop(begins_, "a quoted field has no closing quote; use --escapes none if quotes are data");
    if (!rows_ && begins_ != 0) no_header();
    if (total_line_ != 0) warn(total_line_, "the last row looks like a total, but is loaded as a record");
  }

  void look_for_first_row(std::string_view text) {
    if (first_row_.empty() && text.find_first_not_of(" \t\r,;") == std::string_view::npos) return;
    if (begins_ == 0 && text.size() == 5 && text.starts_with("sep=")) return;  // Excel's hint
    if (begins_ == 0) {
      begins_ = line_number();
      first_line_ = base::excerpt(text);
    }
    if (!has_header_) first_row_.append(first_row_.empty() ? "" : "\n").append(text);
    Candidate* best = nullptr;
    bool continues = false;
    for (auto& candidate : candidates_) {
      split(candidate, text);
      continues = continues || candidate.splitter;
      if (!fits(candidate.cells)) continue;
      // Tabs rarely occur inside fields, so a tab outranks the other delimiters.
      if (best && best->cells.size() > 1 && candidate.cells.size() > 1 && best->delimiter != '\t')
        return stop(line_number(), std::string("the delimiter could be '") + best->delimiter + "' or '" +
                                       candidate.delimiter + "'; choose one with --delimiter");
      // A file with one column is read as comma-separated.
      if (!best || (best->cells.size() == 1 && (candidate.cells.size() > 1 || candidate.delimiter == ',')))
        best = &candidate;
    }
    if (best && (best->cells.size() > 1 || !continues)) return start_rows(*best, text);
    if (!continues && !text.starts_with("sep=")) last_title_ = line_number();
    if (!text.starts_with('#'))
      for (auto& c : candidates_) c.widest_title = std::max(c.widest_title, row_width(c.cells));
    if (line_number() - begins_ >= kTitleLinesMax || (!has_header_ && !continues)) no_header();
  }

  void split(Candidate& c, std::string_view text) const {
    c.cells.clear();
    if (!c.splitter) c.splitter = std::make_unique<RowSplitter>(c.delimiter, escapes_, true);
    const auto complete = c.splitter->add_line(text);
    if (complete && !*complete) return;
    for (size_t i = 0; complete && i < c.splitter->size(); ++i)
      c.cells.emplace_back(base::trim_blanks((*c.splitter)[i]));
    c.splitter.reset();
  }

  bool fits(const Cells& cells) const {
    if (is_dump(cells)) return true;
    const bool ttl = !options().ttl_field.empty();
    if (pairs_ && options().header && !ttl) return cells.size() == 2 || (width_unknown() && cells.size() == 1);
    if (!has_header_) return !cells.empty();
    if (has_key_number(cells) && (cells.size() > 1 || options().header)) return true;
    for (size_t i = 0; i < cells.size() && key_name_.starts_with('_'); ++i)
      if (column_name(cells, i) == key_name_) return true;
    return find_column(cells, key_name_) &&
           (!pairs_ || (count_filled(cells) == (ttl ? 3U : 2U) && find_column(cells, "value")));
  }

  // Without a header, the first row may be one of the short ones.
  bool width_unknown() const { return options().short_rows && !has_header_; }
  void add_numbered_columns(size_t width) {
    while (names_.size() < width) names_.push_back(std::to_string(names_.size() + 1));
  }

  bool is_dump(const Cells& cells) const {
    return pairs_ && has_header_ && is_csv_dump_header(cells, options().dimensions != 0);
  }
  bool has_key_number(const Cells& cells) const { return key_number_ != 0 && key_number_ <= cells.size(); }

  // A column number fits any row, so only an unnamed key column, as R and pandas write it, shows that this is a header.
  base::Status check_numbered_header(const Cells& cells) {
    if (!has_header_ || !has_key_number(cells)) return base::ok();
    if (options().header && cells.size() > 1 && count_filled(cells) == 1 && !cells.front().empty() &&
        cells.front() != key_name_)
      return base::fail(base::Code::invalid, "this line looks like a title, not a header; use --skip-lines");
    if (options().header) return base::ok();
    const auto named = [](const std::string& cell) { return !cell.empty(); };
    const auto key = cells.begin() + static_cast<ptrdiff_t>(key_number_ - 1);
    if (named(*key) || std::none_of(key, cells.end(), named))
      return base::fail(base::Code::invalid, "--key-field " + key_name_ +
                                                 " is a column number, and this line may be a header or data; use "
                                                 "--header or --no-header, and --skip-lines for a title");
    if (find_column(cells, key_name_))
      return base::fail(base::Code::invalid, "column " + key_name_ + " has no heading, but another is headed " +
                                                 base::excerpt(key_name_) + "; use --header with --key-field _" +
                                                 key_name_ + " for the former or " + key_name_ + " for the latter");
    if (std::any_of(cells.begin(), cells.end(), is_numeric_cell))
      warn(line_number(),
           "read as the header, although it contains numbers; confirm with --header, or use --no-header");
    return base::ok();
  }

  void no_header() {
    if (pairs_) return stop(begins_, "choose the key column of " + first_line_ + " with --key-field");
    if (!has_header_) return stop(begins_, "cannot split " + first_line_ + "; check --delimiter and --escapes");
    stop(begins_, "no header has a column " + base::excerpt(key_name_) + "; the input starts with " + first_line_ +
                      "; check --key-field and --delimiter, or use --no-header and a column number");
  }

  void start_rows(const Candidate& first, std::string_view text) {
    if (has_header_ && first.widest_title >= row_width(first.cells))
      return stop(line_number(), "this line has " + base::excerpt(key_name_) +
                                     ", but the lines above it look like data; if it is the header, use --skip-lines " +
                                     std::to_string(line_number() - 1) +
                                     ", otherwise check --key-field and --no-header");
    if (const auto s = check_numbered_header(first.cells); !s) return stop(line_number(), s.error().text);
    if (has_header_ && last_title_ != 0)
      warn(begins_,
           "skipped as a title, up to the header in line " + std::to_string(line_number()) + ": " + first_line_);
    if (width_unknown() && first.cells.size() == 1 && options().delimiter == 0)
      return stop(line_number(), "the first row has no delimiter; use --delimiter, or --skip-lines for a title");
    semicolons_ = first.delimiter == ';';
    if (const auto named = name_columns(first.cells); !named) return stop(line_number(), named.error().text);
    // Spaces are data, unless the header shows that the file is laid out as "a, b, c".
    const bool padded = has_header_ && is_padded(text, first.delimiter);
    rows_ = std::make_unique<RowSplitter>(first.delimiter, escapes_, padded);
    if (has_header_) return;
    const auto complete = rows_->add_line(first_row_);
    if (!complete) return stop(begins_, complete.error().text, complete.error().code);
    if (*complete) take_row(*rows_);
  }

  static bool is_padded(std::string_view header, char delimiter) {
    bool quoted = false;
    for (size_t i = 0; i + 1 < header.size(); ++i) {
      if (header[i] == '"') quoted = !quoted;
      if (!quoted && header[i] == delimiter && header[i + 1] == ' ') return true;
    }
    return false;
  }

  std::string column_name(const Cells& cells, size_t i) const {
    if (has_header_ && !cells[i].empty()) return cells[i];
    auto number = std::to_string(i + 1);
    return has_header_ && find_column(cells, number) ? "_" + number : number;
  }

  // By name, otherwise by number.
  std::optional<size_t> locate(const std::string& field) const {
    if (const auto column = find_column(names_, field)) return column;
    const size_t number = column_number(field);
    const size_t width = width_unknown() ? kColumnsMax : names_.size();
    return number != 0 && number <= width ? std::optional(number - 1) : std::nullopt;
  }

  base::Status name_columns(const Cells& cells) {
    const auto refuse = [](const std::string& why) { return base::fail(base::Code::invalid, why); };
    if (has_header_) header_ = cells;
    std::set<std::string> seen;
    for (size_t i = 0; i < cells.size(); ++i) {
      const auto& name = names_.emplace_back(column_name(cells, i));
      if (!has_header_ || !cells[i].empty()) columns_min_ = i + 1;
      if (!base::is_utf8(name)) return refuse(kNotUtf8);
      if (name.find('\r') != std::string::npos)
        return refuse("the file mixes CR and LF line endings; convert them to LF");
      if (!seen.insert(name).second)
        return refuse("column " + base::excerpt(name) +
                      " appears twice; rename one, or use --skip-lines and --no-header");
    }
    dump_ = is_dump(cells);
    if (!options().ttl_field.empty()) {
      ttl_ = locate(options().ttl_field);
      if (!ttl_) return refuse("no column " + base::excerpt(options().ttl_field) + "; check --ttl-field");
      columns_min_ = std::max(columns_min_, *ttl_ + 1);
      add_numbered_columns(columns_min_);
    }
    if (pairs_ && ttl_ && !has_header_) return refuse("--ttl-field needs a header or --key-field");
    if (pairs_) {
      add_numbered_columns(2);
      key_ = find_column(names_, "key").value_or(0);
      value_ = names_.size() == 2 ? 1 - key_ : find_column(names_, "value");
      return base::ok();
    }
    const auto key = locate(key_name_);
    if (!key)
      return refuse("with --no-header, --key-field is a column number from 1 to " + std::to_string(cells.size()));
    key_ = *key;
    for (const auto& field : options().more_key_fields) {
      const auto column = locate(field);
      if (!column) return refuse("no column " + base::excerpt(field) + "; check --key-fields");
      more_keys_.push_back(*column);
    }
    value_ = locate(options().value_field);
    if (!value_ && !options().value_field.empty())
      return refuse("no column " + base::excerpt(options().value_field) + "; check --value-field");
    for (const auto& field : options().point_fields) {
      const auto column = locate(field);
      if (!column) return refuse("no column " + base::excerpt(field) + "; check --point-fields");
      point_.push_back(*column);
      columns_min_ = std::max(columns_min_, *column + 1);
    }
    return base::ok();
  }

  // `filled` excludes blank fields at the end.
  base::Status check_width(size_t fields, size_t filled) const {
    const bool too_few = fields < columns_min_ || fields <= value_.value_or(0), too_many = filled > names_.size();
    if (fields <= key_)
      return base::fail(base::Code::invalid, "the row ends before the key in column " + std::to_string(key_ + 1) +
                                                 "; check the quoting and --delimiter");
    if (!too_many && (!too_few || options().short_rows)) return base::ok();
    const bool flag_helps = too_few || (!has_header_ && !pairs_);
    return base::fail(base::Code::invalid,
                      "expected " + std::to_string(names_.size()) + " columns but found " + std::to_string(fields) +
                          (flag_helps ? "; use --short-rows if rows omit trailing columns, or " : "; ") +
                          "check the quoting and --delimiter");
  }

  void take_row(const RowSplitter& row) {
    size_t filled = row.size();
    while (filled > 0 && base::trim_blanks(row[filled - 1]).empty()) --filled;
    if (filled == 0) return;
    if (repeats_header(row)) return warn(begins_, "skipped a repeat of the header, and any later ones");
    if (width_unknown() && !pairs_) add_numbered_columns(row.size());
    if (const auto width = check_width(row.size(), filled); !width) return reject(begins_, width.error().text);
    if (row.size() < columns_min_ && row[0].starts_with('#'))
      warn(begins_, "a short row looks like a comment, but is loaded as a record");
    const bool binary = value_ && options().delimiter == '\t';  // TSV may hold binary data
    for (size_t i = 0; i < filled && !binary; ++i)
      if (!base::is_utf8(row[i])) return stop(begins_, kNotUtf8);
    if (skips_records()) return;
    std::string point;
    auto entry = dump_ ? read_csv_dump_row(row, options().dimensions != 0 ? &point : nullptr) : read_row(row, &point);
    if (!entry) return reject(begins_, entry.error().text);
    entry->line = begins_;
    total_line_ = !pairs_ && (names_a_total(row[0]) || names_a_total(row[key_])) ? begins_ : 0;
    emit_at(point, std::move(*entry));
  }

  base::Result<Entry> read_row(const RowSplitter& row, std::string* point) {
    Entry entry{.key = std::string(row[key_]), .value = value_ ? std::string(row[*value_]) : to_json(row)};
    if (!more_keys_.empty()) {
      std::vector<std::string> parts{entry.key};
      for (const size_t column : more_keys_) parts.emplace_back(row[column]);
      TRY_ASSIGN(entry.key, join_key(options(), parts));
    }
    if (ttl_) {
      TRY_ASSIGN(entry.ttl_ms, parse_ttl_field(names_[*ttl_], row[*ttl_]));
    }
    std::vector<std::string_view> fields;
    fields.reserve(point_.size());
    for (const size_t column : point_) fields.push_back(row[column]);
    if (fields.size() == options().dimensions) TRY(separators_.add(fields));
    // Where semicolons separate the fields, the comma is the decimal separator, unless the file shows otherwise.
    const bool decimal_comma = options().decimal_comma || (semicolons_ && !separators_.saw_point());
    TRY_ASSIGN(*point, input_point(fields, options().dimensions, decimal_comma));
    return entry;
  }

  // Concatenated exports repeat the header, each time with its byte order mark.
  bool repeats_header(const RowSplitter& row) const {
    if (header_.size() < 2 || row.size() != header_.size()) return false;
    for (size_t i = 1; i < row.size(); ++i)
      if (row[i] != header_[i]) return false;
    return row[0] == header_[0] || row[0].starts_with("\xef\xbb\xbf");
  }

  std::string to_json(const RowSplitter& row) {
    json_.Clear();
    writer_.Reset(json_);
    writer_.StartObject();
    for (size_t i = 0; i < std::min(row.size(), names_.size()); ++i) {
      if (has_header_ && header_[i].empty() && row[i].empty()) continue;
      writer_.Key(names_[i].data(), static_cast<rapidjson::SizeType>(names_[i].size()));
      writer_.String(row[i].data(), static_cast<rapidjson::SizeType>(row[i].size()));
    }
    writer_.EndObject();
    return {json_.GetString(), json_.GetSize()};
  }

  const Escapes escapes_;
  const bool has_header_;
  const bool pairs_;  // no key field: the two columns are key and value
  const std::string key_name_;
  const size_t key_number_;  // 0 unless the key field could be a column number
  std::vector<Candidate> candidates_;
  std::string first_line_;  // quoted, for messages
  std::string first_row_;   // without a header it is data, and is split again once the delimiter is known

  std::unique_ptr<RowSplitter> rows_;  // null until the columns are known
  Cells header_, names_;               // a column without a heading is named by its number
  size_t key_ = 0, columns_min_ = 0;
  std::optional<size_t> value_, ttl_;
  bool dump_ = false, semicolons_ = false;
  DecimalSeparators separators_{options().decimal_comma};
  uint64_t last_title_ = 0;  // its line
  uint64_t total_line_ = 0;  // of the latest record, if it looks like a total
  std::vector<size_t> more_keys_, point_;
  uint64_t begins_ = 0;  // line of the current row
  rapidjson::StringBuffer json_;
  rapidjson::Writer<rapidjson::StringBuffer> writer_{json_};
};

}  // namespace

std::unique_ptr<Parser> detail::csv_rows_parser(const ParserOptions& options, Sink sink) {
  return std::make_unique<CsvParser>(options, std::move(sink));
}

}  // namespace cantle::client
