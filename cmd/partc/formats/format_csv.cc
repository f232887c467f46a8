// CSV and TSV. The first row decides the delimiter and the columns. Where a file has two readings, the parser stops.
#include <strings.h>

#include <algorithm>
#include <utility>

#include "cmd/partc/formats/ambiguity.h"
#include "cmd/partc/formats/columns.h"
#include "cmd/partc/formats/scan_row.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"
#include "lib/common/base/utf8.h"

namespace cantle::client {
namespace {

constexpr const char* kCutRow = "the last row is incomplete; the input may be truncated";
constexpr std::string_view kDelimiters = ",;|\t";

class DelimitedParser final : public Parser {
 public:
  DelimitedParser(Format format, const ParserOptions& given, Sink sink)
      : Parser(std::move(sink), given),
        format_(format),
        pairs_(given.key_field.empty()),
        backslashes_known_(given.escapes || given.delimiter == '\\') {}

 private:
  // A record that the next row, or the end of the input, may show to be a header or a row of totals.
  struct Held {
    base::Result<Entry> entry;
    std::string point;
    uint64_t line;
    bool first, totals;
    std::string label;  // with --last-row skip, the first field
  };

  void line(std::string_view text, std::string_view ending) override {
    // With CRLF rows, MySQL escapes a CR in a value, but not an LF.
    if (options().crlf && ending == "\n" && !ends_in_escape(text)) return take_text(std::string(text) + '\\', ending);
    for (size_t cr = 0; (cr = text.find('\r')) != std::string_view::npos && cr_ends_rows();) {
      take_text(text.substr(0, cr), "\r");
      if (error()) return;
      if (rows_ && first_ending_ == "\r") allow_cr_line_endings();  // the next LF may be far away
      text.remove_prefix(cr + 1);
    }
    take_text(text, ending);
  }
  // MySQL does not escape a CR in a value. No header has one, though.
  bool cr_ends_rows() const {
    if (options().crlf) return false;
    if (options().cr_ends_lines || (!columns_ && options().header.value_or(!pairs_ || format_ == Format::csv)))
      return true;
    return !scanned_ && options().encoding != "binary" && !has_backslashes(options().escapes);
  }
  void take_text(std::string_view text, std::string_view ending) {
    if (text == kEndOfCopy && has_backslashes(options().escapes) && !in_row()) return;
    if (!backslashes_known_ && text.contains('\\')) {
      const char delimiter = rows_ ? rows_->delimiter() : options().delimiter;
      may_have_escapes_ = may_be_escaped(text, delimiter != 0 ? std::string_view(&delimiter, 1) : kDelimiters);
      backslashes_known_ = !may_have_escapes_;
    }
    if (!columns_ && !scanned_)
      take_first_row(text, ending);
    else if (!scanned_)
      split_line(text, ending);
    if (scanned_) take_scan_row(text, ending);
  }
  void split_line(std::string_view text, std::string_view ending) {
    if (!rows_->in_row()) begins_ = line_number();
    const auto complete = rows_->add_line(text, ending);
    if (!complete) return cannot_split(complete.error().text, complete.error().code);
    if (*complete) take_row(*rows_, ending);
  }
  void long_line(uint64_t at, std::string why) override { stop(at, why, base::Code::too_large); }
  bool in_row() const { return rows_ ? rows_->in_row() : !candidates_.empty(); }
  // Escapes that were read as data are the likelier cause.
  void cannot_split(const std::string& why, base::Code code = base::Code::invalid) {
    stop(begins_, may_have_escapes_ ? why + "; or " + backslash_doubt() : why, code);
  }
  void end() override {
    if (in_row() && has_backslashes(options().escapes))
      return stop(begins_, "the last row ends in a backslash or inside quotes; the input may be truncated");
    if (in_row())
      return cannot_split(
          "a quoted field has no closing quote; the input may be truncated, or use --escapes none if quotes are data");
    if (begins_ == 0 && options().header.value_or(!pairs_ || format_ == Format::csv))
      return stop(1, "the input is empty, but a header was expected; JSON lines may be empty with --format jsonl");
    if (held_ && options().last_row == LastRow::skip) {
      const auto row = "the last row, which starts with " + base::excerpt(held_->label);
      if (held_->totals) return warn(held_->line, "skipped " + row);
      return stop(held_->line,
                  row + ", is not a row of totals; remove --last-row skip, or remove the row from the file");
    }
    if (held_ && held_->totals)
      return stop(held_->line, "the last row may be a row of totals; use --last-row skip or --last-row keep");
    release({}, {});
  }

  void take_first_row(std::string_view text, std::string_view ending) {
    if (candidates_.empty()) {
      for (const char* filler : {" \r", "\t", ",", ";"})
        if (text.find_first_not_of(filler) == std::string_view::npos) return;
      if (text.size() == 5 && text.starts_with("sep=") && format_ != Format::tsv_dump) return;  // Excel's hint
      begins_ = line_number();
      first_line_ = base::excerpt(text);
      scanned_ = pairs_ && format_ != Format::csv && !options().header.value_or(false) &&
                 options().escapes != Escapes::none && parse_scan_row(text, options().dimensions != 0);
      if (scanned_) return;
      list_candidates(text, ending);
      if (text.contains('\0') && options().encoding.empty() && format_ != Format::tsv_dump)
        return stop(begins_, kHasNul + ("; if they are data, use --encoding utf-8" + dump_advice()));
    }
    first_ending_ = ending;
    choose_delimiter(text, ending);
    if (columns_ && !error() && !has_header_) take_row(*rows_, ending);
  }

  void list_candidates(std::string_view text, std::string_view ending) {
    // Key-value TSV has no header by default. "key<TAB>value" could be a record of a dump, but not with CRLF or quotes.
    const bool tab_pairs = pairs_ && format_ != Format::csv;
    const bool key_value = text.size() == 9 && ::strncasecmp(text.data(), "key\tvalue", 9) == 0;
    const bool shows_header =
        (key_value && ending == "\r\n") || text == "\"key\"\t\"value\"" || text.ends_with("\tkey_b64\tvalue_b64");
    has_header_ = options().header.value_or(!tab_pairs || !options().ttl_field.empty() || shows_header);
    const auto escapes = options().escapes.value_or(tab_pairs && !has_header_ ? Escapes::none : Escapes::quotes);
    const std::string delimiters =
        options().delimiter != 0 ? std::string(1, options().delimiter) : std::string(kDelimiters);
    for (const char c : delimiters) {
      const bool may_pad = has_header_ && options().delimiter == 0 && c != '\t';
      if (may_pad) candidates_.push_back(std::make_unique<RowSplitter>(c, escapes, true));
      candidates_.push_back(std::make_unique<RowSplitter>(c, escapes, false));
    }
  }

  // Exactly one delimiter must split the first row into columns that include the key.
  void choose_delimiter(std::string_view text, std::string_view ending) {
    std::vector<std::unique_ptr<RowSplitter>> open;
    std::unique_ptr<RowSplitter> best;
    std::optional<base::Error> problem;
    const bool only = candidates_.size() == 1;
    for (auto& row : std::exchange(candidates_, {})) {
      const auto complete = row->add_line(text, ending);
      if (!complete && only) problem = complete.error();
      if (complete && !*complete) {
        open.push_back(std::move(row));
        continue;
      }
      if (!complete || row->unspaced() || !Columns(options(), *row, has_header_).has_key()) continue;
      if (best && best->size() > 1 && row->size() > 1 && best->delimiter() != row->delimiter())
        return two_delimiters(*best, *row);
      if (!best || (best->size() == 1 && row->size() > 1) || (best->delimiter() == row->delimiter() && !best->spaced()))
        best = std::move(row);
    }
    if (problem) return cannot_split(problem->text, problem->code);
    if (best && best->size() > 1 && !has_header_ && !open.empty()) return two_delimiters(*best, *open.front());
    if (best && (best->size() > 1 || open.empty())) return start_rows(std::move(best));
    candidates_ = std::move(open);
    if (candidates_.empty()) cannot_split(missing_key_column());
  }

  void two_delimiters(const RowSplitter& one, const RowSplitter& other) {
    const auto name = [](char c) { return c == '\t' ? std::string("tab") : base::excerpt({&c, 1}); };
    stop(begins_, "the delimiter could be " + name(one.delimiter()) + " or " + name(other.delimiter()) +
                      "; choose one with --delimiter");
  }

  std::string missing_key_column() const {
    const std::string title = "--skip-lines if it is a title";
    if (pairs_)
      return "cannot tell which parts of " + first_line_ +
             " are the key and the value; use --key-field, --header or --no-header if it has two columns, another "
             "--format, or " +
             title;
    if (!has_header_) return "with --no-header, --key-field must be the number of a column of " + first_line_;
    return "the header " + first_line_ + " has no column " + base::excerpt(options().key_field) +
           "; check --key-field and --delimiter, use --no-header and a column number if it is data, or " + title;
  }

  void start_rows(std::unique_ptr<RowSplitter> first) {
    rows_ = std::move(first);
    const auto& row = *rows_;
    columns_.emplace(options(), row, has_header_);
    if (columns_->key_is_number() && !options().header)
      return stop(begins_, "--key-field " + options().key_field +
                               " is a column number, so this line may be a header or data; use --header or "
                               "--no-header, and --skip-lines for a title");
    if (has_header_ && options().header && row.size() > 1 && row.text() == row[0] && row[0] != options().key_field)
      return stop(begins_, first_line_ + " looks like a title, not a header; use --skip-lines");
    if (!has_header_ && row.size() == 1 && options().short_rows && options().delimiter == 0)
      return stop(begins_, "the first row has no delimiter; use --delimiter, or --skip-lines for a title");
    if (const auto status = columns_->resolve(); !status) return stop(begins_, status.error().text);
    // Commas imply CSV quoting. With tabs, quotes are often data.
    quotes_known_ = options().escapes || row.delimiter() != '\t' || columns_->is_dump();
    for (size_t i = 0; has_header_ && i < row.size(); ++i) quotes_known_ = quotes_known_ || row.quoted(i);
    backslashes_known_ = backslashes_known_ || columns_->is_dump();
    // MySQL leaves either CR or LF in a value unescaped. It writes a header only with tabs and LF, unless the query
    // adds one.
    const bool escaped = has_backslashes(options().escapes);
    ending_may_be_data_ =
        (escaped || !options().escapes) && format_ != Format::tsv_dump && !columns_->is_dump() &&
        (!has_header_ || (escaped ? first_ending_ != "\r" : first_ending_ == "\n" && row.delimiter() == '\t'));
  }

  void take_row(const RowSplitter& row, std::string_view ending) {
    if (row.blank() && has_backslashes(options().escapes) && has_other_ending(ending))
      return stop(begins_, ending_doubt());
    if (row.blank()) return;
    release(row[columns_->key()], row[columns_->value()]);
    if (error()) return;
    const bool escapes = std::exchange(may_have_escapes_, false) && !has_doubled_quote(row);
    const bool formulas = escapes && pairs_ && !has_header_ && row.delimiter() == '\t' && has_only_formula_escapes(row);
    if (escapes && !formulas) return stop(begins_, backslash_doubt());
    const bool may_skip = options().last_row == LastRow::skip;
    if (ending.empty() && !may_skip && (format_ == Format::tsv_dump || columns_->may_be_cut(row)))
      return reject(begins_, kCutRow);
    if (const auto why = doubt_about(row, ending); !why.empty()) return stop(begins_, why);
    if (const auto* why = binary_data(row)) return reject(begins_, why);
    std::string point;
    auto entry = columns_->read(row, &point);
    if (entry && formulas) {
      std::erase(entry->key, '\\');
      std::erase(entry->value, '\\');
    }
    const bool first = entry && std::exchange(first_record_, false);
    const bool totals =
        may_skip ? is_summary(row, columns_->key())
                 : !first && !options().last_row && !columns_->is_dump() && may_be_totals(row, columns_->key());
    held_ = {std::move(entry), std::move(point), begins_, first && !has_header_ && !options().header, totals, {}};
    if (may_skip) held_->label = row[0];
    if (!held_->first && !totals && !may_skip) release({}, {});
  }

  void release(std::string_view next_key, std::string_view next_value) {
    if (!held_) return;
    auto& [entry, point, at, first, totals, label] = *held_;
    if (!entry) {
      reject(at, entry.error().text);
    } else if (first && may_be_header(*entry, next_key, next_value)) {
      stop(at, first_line_ + " may be a header; use --header or --no-header" + dump_advice() +
                   ", or --skip-lines for a title");
    } else {
      entry->line = at;
      emit_at(point, std::move(*entry));
    }
    held_.reset();
  }

  std::string dump_advice() const {
    return pairs_ && !has_header_ ? ", --format tsv-dump for the output of partc dump" : "";
  }

  std::string backslash_doubt() const {
    return "a backslash may be an escape, as in MySQL and PostgreSQL exports: use --escapes backslash, or --escapes "
           "both if fields are also quoted" +
           dump_advice() + "; if it is data, use --escapes quotes for CSV, or --escapes none";
  }

  bool has_other_ending(std::string_view ending) const {
    return ending_may_be_data_ && !ending.empty() && ending != first_ending_;
  }
  std::string ending_doubt() const {
    return std::string(
               "the line endings differ, so one kind may be data, as in MySQL exports: use --encoding binary if "
               "rows end in LF, or --crlf if they end in CRLF; ") +
           (options().escapes ? "otherwise convert the line endings"
                              : "otherwise use --escapes quotes for CSV, or --escapes none");
  }

  // Empty if the row has one reading.
  std::string doubt_about(const RowSplitter& row, std::string_view ending) const {
    if (row.unspaced())
      return "the header has a space after each delimiter, but this row does not; use --delimiter to keep all spaces";
    if (has_other_ending(ending) && !row.quoted(row.size() - 1)) return ending_doubt();
    if (quotes_known_) return "";
    // A spreadsheet quotes only the fields that need it, and Excel those with a comma too.
    const char* special = first_ending_ == "\r\n" ? "\t\r\n\"," : "\t\r\n\"";
    for (size_t i = 0; i < row.size(); ++i)
      if (row.quoted(i) ? !has_header_ || row[i].find_first_of(special) == std::string::npos : row[i].starts_with('"'))
        return "quotes may be spreadsheet quoting or data; use --escapes quotes" + dump_advice() +
               ", or --escapes none";
    return "";
  }

  const char* binary_data(const RowSplitter& row) const {
    if (format_ == Format::tsv_dump || (options().encoding == "binary" && (pairs_ || !options().value_field.empty())))
      return nullptr;
    const bool maybe_dump = pairs_ && !has_header_ && row.delimiter() == '\t';
    for (size_t i = 0; i < row.size(); ++i)
      if (!base::is_utf8(row[i]) || (maybe_dump && row[i].contains('\0')))
        return maybe_dump ? "not UTF-8 text; use --format tsv-dump for the output of partc dump, or name the --encoding"
                          : kNotUtf8;
    return nullptr;
  }

  void take_scan_row(std::string_view text, std::string_view ending) {
    if (base::trim_blanks(text).empty()) return;
    const auto row = parse_scan_row(text, options().dimensions != 0);
    if (!row && ending.empty()) return reject(line_number(), kCutRow);
    if (!row) return reject(line_number(), "expected a row of partc scan -o tsv, like the first line");
    if (!row->shows_expiry)
      warn(line_number(), "read as the output of partc scan -o tsv: expiry times need scan --show-ttl");
    Entry entry{.key = {}, .value = {}, .line = line_number(), .expires_ms = row->expires_ms};
    entry.version = std::string(row->version);
    if (!unescape_tsv(row->key, &entry.key) || !unescape_tsv(row->value, &entry.value))
      return reject(line_number(), kBadEscape);
    emit_at(row->point, std::move(entry));
  }

  const Format format_;
  const bool pairs_;                                      // no key field: the columns are key and value
  std::vector<std::unique_ptr<RowSplitter>> candidates_;  // while the first row is incomplete
  std::string first_line_;                                // quoted, for messages
  std::string first_ending_;                              // of the first row
  bool has_header_ = false, quotes_known_ = false, ending_may_be_data_ = false, first_record_ = true;
  bool backslashes_known_;         // from a flag, or from a backslash that cannot be an escape
  bool may_have_escapes_ = false;  // in the current row
  bool scanned_ = false;           // the input is the output of scan or get
  std::unique_ptr<RowSplitter> rows_;
  std::optional<Columns> columns_;
  std::optional<Held> held_;
  uint64_t begins_ = 0;  // line of the current row
};

}  // namespace

std::unique_ptr<Parser> detail::delimited_parser(Format format, const ParserOptions& options, Sink sink) {
  return std::make_unique<DelimitedParser>(format, options, std::move(sink));
}

}  // namespace cantle::client
