// Formats: records as text, the way `partc load` and `dump` read and write them.
//
//   jsonl   {"key": "…", "value": "…"} a line; bytes that are not UTF-8 in base64 as "key_b64", "value_b64"
//           (which must agree where both are there, so that what --json printed can be loaded); a delete is
//           {"key": "…", "deleted": true}. With a key field: any object a line, key = that field, value = the line.
//   tsv     key TAB value; \t \n \r \\ stand for a tab, a newline, a carriage return and a backslash
//           With a key field: as csv, delimited by tabs. Also the output of scan and get; see scan_row.h.
//   tsv_dump   tsv with the options that read the output of dump (input only)
//   json    an array or a sequence of the objects of jsonl, in any layout (input only)
//   map     a JSON object whose members are the records (input only)
//   etcd, consul, geojson   json with preset options (input only)
//   csv     a header and rows; key = the key field's column, value = the row as a JSON object; see also csv_dump.h
//   deb822  stanzas, parted by empty lines; key = the field Package (or the key field), value = the bytes of the
//           stanza, each line with its newline
// A record of a spatial table also has "point": [x, y] in JSON, and x,y between key and value in tsv.
//
// Use
//   auto parser = make_parser(Format::deb822, {}, {.entry = …, .rejected = …});
//   while (…) parser->feed(bytes);     // cut anywhere
//   parser->finish();
//
// Invariants
//   * A record holds exactly what the input says. Where there are two readings, error() names the flag that chooses.
//   * Every line (deb822: stanza) ends up in exactly one call of entry or rejected; empty lines in none.
//     If the input as a whole is ambiguous or malformed, error() is set and the rest is ignored.
//   * An entry's key has 1 to kKeyMax bytes, its value at most kValueMax; memory is a small multiple of kLineMax.
//   * write_entry and a parser of the same format give back the same bytes (tsv: tsv_dump; deb822: for a stanza).
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/model/record.h"

namespace cantle::client {

enum class Format : uint8_t { jsonl, tsv, deb822, json, csv, automatic, map, etcd, consul, geojson, tsv_dump };
base::Result<Format> parse_format(std::string_view name);

constexpr size_t kLineMax = 8 * model::kValueMax;  // a value of escapes only, and then some

struct Entry {
  std::string key, value;
  bool deleted = false;
  uint64_t line = 0;                     // where it begins, from 1
  std::optional<uint64_t> expires_ms{};  // as in model::BatchOp
  std::optional<uint64_t> ttl_ms{};      // from the TTL field; 0: never
  std::optional<std::string> version{};  // as in the output of scan and get; not validated
  bool exported_without_expiry = false;  // an export shows that the record has no expiry time
  // The expiry time for a write at `now`; none if the input leaves it to --ttl or the table.
  std::optional<uint64_t> expiry(uint64_t now_ms) const;
  friend bool operator==(const Entry&, const Entry&) = default;
};
struct Rejected {
  uint64_t line = 0;
  std::string why;
  friend bool operator==(const Rejected&, const Rejected&) = default;
};
struct Sink {
  std::function<void(Entry&&)> entry;
  std::function<void(Rejected&&)> rejected;
};

// How a CSV or TSV field contains a delimiter or a newline. With `both`, backslash escapes are in fields that may also
// be quoted, as MySQL writes them with ENCLOSED BY '"'.
enum class Escapes : uint8_t { backslash, quotes, none, both };

enum class LastRow : uint8_t { skip, keep };

class Duplicates;

struct ParserOptions {
  std::string key_field;             // empty: jsonl and tsv as above, deb822 "Package"
  std::string value_field{};         // store this field instead of the whole row or object
  char delimiter = 0;                // 0: detect it
  std::optional<bool> header{};      // default: yes, except for two-column tsv
  std::optional<Escapes> escapes{};  // default: quotes; with tabs, only what has one reading
  uint64_t skip_lines = 0;
  std::string encoding{};                   // for daemon::TextInput, which decodes a file before it is parsed
  bool strict = false;                      // an invalid record sets error() instead of being rejected
  bool check_only = false;                  // values may be left empty
  size_t dimensions = 0;                    // of a spatial table, whose entries have the point joined to the key
  std::vector<std::string> point_fields{};  // with key_field: one per coordinate, or one for the whole point
  std::string records{};                    // JSON: the path of the array or map that holds the records
  std::string ttl_field{};
  bool base64_key = false, base64_value = false;
  bool decimal_comma = false;                      // a comma in a coordinate never separates thousands
  bool exports_are_permanent = false;              // a record exported without an expiry time gets the expiry time 0
  std::function<void(const std::string&)> warn{};  // told about input that is not stored and not rejected
  bool far_expiry = false;                         // accept expiry times after the year 9999
  bool short_rows = false;                         // csv and tsv rows may omit trailing columns
  std::vector<std::string> more_key_fields{};      // appended to the key field, each after key_separator
  std::string key_separator = "/";
  bool expiry_times = false;                 // ttl_field holds times, not durations
  std::string time_zone{};                   // of such times that have no offset
  std::optional<LastRow> last_row{};         // default: stop if it may be a row of totals
  bool empty_values = false;                 // accept an etcd export in which no key has a value
  std::shared_ptr<Duplicates> duplicates{};  // null: keys may repeat
  bool crlf = false;                         // only CRLF ends a row, and a lone LF is data
  bool cr_ends_lines = false;                // see Parser::allow_cr_line_endings

  const char* ttl_flag() const { return expiry_times ? "--expires-field" : "--ttl-field"; }
};

// Joins the contents of key_field and more_key_fields. Fails if one is empty, or if other parts could give the same
// key.
base::Result<std::string> join_key(const ParserOptions& options, const std::vector<std::string>& parts);

// Joins `point`, such as "13.4,52.52", to the key of `entry`.
base::Status set_point(Entry& entry, std::string_view point, size_t dimensions);

constexpr const char* kNotUtf8 = "not valid UTF-8; name the encoding, for example --encoding windows-1252";

class Parser {
 public:
  virtual ~Parser() = default;
  // Lines end in LF or CRLF. After this call they may also end in CR, except with --crlf.
  void allow_cr_line_endings() { options_.cr_ends_lines = !options_.crlf; }
  virtual void feed(std::string_view bytes);
  virtual void finish();  // the end of the input; nothing may be fed after it
  virtual const std::optional<base::Error>& error() const { return error_; }

 protected:
  explicit Parser(Sink sink, ParserOptions options = {}) : sink_(std::move(sink)), options_(std::move(options)) {}
  // One line and its line ending, which is empty if the input ends without one.
  virtual void line(std::string_view text, std::string_view ending) = 0;
  // Called instead of line(), as soon as a line exceeds kLineMax.
  virtual void long_line(uint64_t at, std::string why) { reject(at, std::move(why)); }
  virtual void end() {}

  const ParserOptions& options() const { return options_; }
  uint64_t line_number() const { return line_; }
  // Hands the entry on, or rejects it for its sizes.
  void emit(Entry&& entry);
  // The same after decoding base64 and joining `point`, which is ignored unless the table is spatial.
  void emit_at(std::string_view point, Entry&& entry);
  void warn(uint64_t at, const std::string& text);  // once for each text
  void reject(uint64_t at, std::string why);
  // Sets error(). The first error is kept.
  void stop(uint64_t at, const std::string& why, base::Code code = base::Code::invalid);

 private:
  void take_line(std::string_view text, std::string_view ending);

  Sink sink_;
  ParserOptions options_;
  std::optional<base::Error> error_;
  std::string part_;  // of a line whose newline has not come
  bool too_long_ = false, emitted_ = false, saw_ttl_ = false;
  std::vector<std::string> warned_;
  uint64_t line_ = 0;
};

// usage: the format does not take one of the options.
base::Result<std::unique_ptr<Parser>> make_parser(Format format, const ParserOptions& options, Sink sink);

// Only for jsonl, tsv, deb822 and csv, which needs csv_dump_header() first.
// `null_expiry`: without `expires_ms`, jsonl has null there.
void write_entry(Format format, std::string_view key, std::string_view value, std::string* out, size_t dimensions = 0,
                 std::optional<uint64_t> expires_ms = {}, bool null_expiry = false);

// Each is defined in the file of its format.
namespace detail {
std::unique_ptr<Parser> jsonl_parser(const ParserOptions& options, Sink sink);
std::unique_ptr<Parser> json_array_parser(Format format, const ParserOptions& options, Sink sink);
std::unique_ptr<Parser> delimited_parser(Format format, const ParserOptions& options, Sink sink);
std::unique_ptr<Parser> deb822_parser(const ParserOptions& options, Sink sink);
std::unique_ptr<Parser> detecting_parser(const ParserOptions& options, Sink sink);
}  // namespace detail

}  // namespace cantle::client
