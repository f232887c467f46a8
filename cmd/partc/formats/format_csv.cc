// CSV, and TSV with named columns: finds the header and the delimiter, then turns each row into a record.
#include <rapidjson/stringbuffer.h>
#include <rapidjson/writer.h>
#include <strings.h>

#include <algorithm>
#include <set>

#include "cmd/partc/formats/format_row.h"
#include "lib/base/printable.h"
#include "lib/base/utf8.h"
#include "lib/daemon/text_input.h"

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

class CsvParser final : public Parser {
 public:
  CsvParser(const ParserOptions& given, Sink sink)
      : Parser(std::move(sink), given),
        escapes_(given.escapes.value_or(Escapes::quotes)),
        has_header_(given.header.value_or(true)),
        pairs_(given.key_field.empty()),
        key_name_(pairs_ ? "key" : given.key_field) {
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
  }

  void look_for_first_row(std::string_view text) {
    if (first_row_.empty() && text.find_first_not_of(" \t\r,;") == std::string_view::npos) return;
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
    if (!text.starts_with('#'))
      for (auto& c : candidates_) c.widest_title = std::max(c.widest_title, count_filled(c.cells));
    if (line_number() - begins_ >= kTitleLinesMax || (!has_header_ && !continues)) no_header();
  }

  void split(Candidate& c, std::string_view text) const {
    c.cells.clear();
    if (!c.splitter) c.splitter = std::make_unique<RowSplitter>(c.delimiter, escapes_, true);
    const auto complete = c.splitter->add_line(text);
    if (complete && !*complete) return;
    for (size_t i = 0; complete && i < c.splitter->size(); ++i)
      c.cells.emplace_back(daemon::trim_blanks((*c.splitter)[i]));
    c.splitter.reset();
  }

  bool fits(const Cells& cells) const {
    if (pairs_ && options().header) return cells.size() == 2;
    if (!has_header_) return !cells.empty();
    return find_column(cells, key_name_) && (!pairs_ || (count_filled(cells) == 2 && find_column(cells, "value")));
  }

  void no_header() {
    if (pairs_) return stop(begins_, "choose the key column of " + first_line_ + " with --key-field");
    if (!has_header_) return stop(begins_, "cannot split " + first_line_ + "; check --delimiter and --escapes");
    stop(begins_, "no header has a column " + base::excerpt(key_name_) + "; the input starts with " + first_line_ +
                      "; check --key-field and --delimiter, or use --no-header and a column number");
  }

  void start_rows(const Candidate& first, std::string_view text) {
    if (has_header_ && first.widest_title >= count_filled(first.cells))
      return stop(line_number(), "this line has " + base::excerpt(key_name_) +
                                     ", but the lines above it look like data; if it is the header, use --skip-lines " +
                                     std::to_string(line_number() - 1) +
                                     ", otherwise check --key-field and --no-header");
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

  base::Status name_columns(const Cells& cells) {
    const auto refuse = [](const std::string& why) { return base::fail(base::Code::invalid, why); };
    if (has_header_) header_ = cells;
    std::set<std::string> seen;
    for (size_t i = 0; i < cells.size(); ++i) {
      const auto& name = names_.emplace_back(has_header_ && !cells[i].empty() ? cells[i] : std::to_string(i + 1));
      if (!has_header_ || !cells[i].empty()) columns_min_ = i + 1;
      if (!base::is_utf8(name)) return refuse(kNotUtf8);
      if (name.find('\r') != std::string::npos)
        return refuse("the file mixes CR and LF line endings; convert them to LF");
      if (!seen.insert(name).second)
        return refuse("column " + base::excerpt(name) +
                      " appears twice; rename one, or use --skip-lines and --no-header");
    }
    if (pairs_) {
      key_ = find_column(names_, "key").value_or(0);
      value_ = names_.size() == 2 ? 1 - key_ : find_column(names_, "value");
      return base::ok();
    }
    const auto key = find_column(names_, key_name_);
    if (!key)
      return refuse("with --no-header, --key-field is a column number from 1 to " + std::to_string(cells.size()));
    key_ = *key;
    value_ = find_column(names_, options().value_field);
    if (!value_ && !options().value_field.empty())
      return refuse("no column " + base::excerpt(options().value_field) + "; check --value-field");
    for (const auto& field : options().point_fields) {
      const auto column = find_column(names_, field);
      if (!column) return refuse("no column " + base::excerpt(field) + "; check --point-fields");
      point_.push_back(*column);
      columns_min_ = std::max(columns_min_, *column + 1);
    }
    return base::ok();
  }

  void take_row(const RowSplitter& row) {
    size_t filled = row.size();
    while (filled > 0 && daemon::trim_blanks(row[filled - 1]).empty()) --filled;
    if (filled == 0 || repeats_header(row)) return;
    if (row.size() < columns_min_ || filled > names_.size() || row.size() <= std::max(key_, value_.value_or(0)))
      return reject(begins_, "expected " + std::to_string(names_.size()) + " columns but found " +
                                 std::to_string(row.size()) + "; check the quoting and --delimiter");
    if (value_ && options().delimiter == '\t')  // TSV may hold binary data
      return emit_at(point_of(row),
                     {.key = std::string(row[key_]), .value = std::string(row[*value_]), .line = begins_});
    for (size_t i = 0; i < filled; ++i)
      if (!base::is_utf8(row[i])) return stop(begins_, kNotUtf8);
    if (skips_records()) return;
    emit_at(
        point_of(row),
        {.key = std::string(row[key_]), .value = value_ ? std::string(row[*value_]) : to_json(row), .line = begins_});
  }

  std::string point_of(const RowSplitter& row) const {
    std::string text;
    for (size_t i = 0; i < point_.size(); ++i) text.append(i == 0 ? "" : ",").append(row[point_[i]]);
    return text;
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
  std::vector<Candidate> candidates_;
  std::string first_line_;  // quoted, for messages
  std::string first_row_;   // without a header it is data, and is split again once the delimiter is known

  std::unique_ptr<RowSplitter> rows_;  // null until the columns are known
  Cells header_, names_;               // a column without a heading is named by its number
  size_t key_ = 0, columns_min_ = 0;
  std::optional<size_t> value_;
  std::vector<size_t> point_;
  uint64_t begins_ = 0;  // line of the current row
  rapidjson::StringBuffer json_;
  rapidjson::Writer<rapidjson::StringBuffer> writer_{json_};
};

}  // namespace

std::unique_ptr<Parser> detail::csv_rows_parser(const ParserOptions& options, Sink sink) {
  return std::make_unique<CsvParser>(options, std::move(sink));
}

}  // namespace cantle::client
