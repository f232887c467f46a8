#include <algorithm>
#include <utility>
#include <vector>

#include <absl/strings/ascii.h>
#include <string>
#include <string_view>
#include "cmd/partc/formats/ambiguity.h"
#include "cmd/partc/formats/format.h"
#include "cmd/partc/formats/json_record.h"
#include "lib/client/json/json.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"
#include "lib/common/base/utf8.h"

namespace cantle::client {
namespace {

// Ignores case and punctuation, so that nextPageToken and next_page_token are the same name.
bool is_paging_name(std::string name) {
  static constexpr std::string_view kNames[] = {"continuationtoken",
                                                "continue",
                                                "exceededtransferlimit",
                                                "hasmore",
                                                "hasnextpage",
                                                "istruncated",
                                                "lastevaluatedkey",
                                                "more",
                                                "next",
                                                "nextcontinuationtoken",
                                                "nextcursor",
                                                "nextlink",
                                                "nextmarker",
                                                "nextpage",
                                                "nextpagetoken",
                                                "nextpageurl",
                                                "nextrecordsurl",
                                                "nexttoken",
                                                "odatanextlink"};
  std::erase_if(name, [](unsigned char c) { return !absl::ascii_isalpha(c); });
  absl::AsciiStrToLower(&name);
  return std::ranges::contains(kNames, name);
}

struct PagingFields {
  std::string set;
  std::string set_to_true;  // the reply may have several lists, of which only some are complete
  bool last_page = false;   // a field such as has_more is false; some services still send a cursor then
};

// Also searches nested objects, for fields such as links.next and data.users.pageInfo.hasNextPage.
void find_paging_fields(const std::vector<JsonMember>& members, int levels, PagingFields* found) {
  for (const auto& m : members) {
    if (is_paging_name(m.name)) {
      const bool is_false = m.kind == JsonMember::Kind::boolean && m.text == "false";
      const auto& text = m.kind == JsonMember::Kind::nested ? m.json : m.text;
      found->last_page = found->last_page || is_false;
      if (m.kind == JsonMember::Kind::boolean && !is_false) found->set_to_true = m.name;
      if (m.kind != JsonMember::Kind::null && !text.empty() && text != "0" && text != "{}" && text != "[]")
        found->set = m.name;
    } else if (levels > 0 && m.json.starts_with('{')) {
      if (const auto inner = parse_input_object(m.json)) find_paging_fields(*inner, levels - 1, found);
    }
  }
}

// Recognizes a JSON reply that is only one page of a longer result.
// `members` are those of the object that encloses the records, without the records. Returns the name of a field that
// announces another page, such as DynamoDB's LastEvaluatedKey, or an empty string if this is the last page.
std::string next_page_field(const std::vector<JsonMember>& members) {
  constexpr int kLevelsMax = 16;
  PagingFields found;
  find_paging_fields(members, kLevelsMax, &found);
  return found.last_page ? found.set_to_true : found.set;
}

// Warns if the input's only object seems to enclose the real records.
class JsonObjectsParser : public Parser {
 protected:
  JsonObjectsParser(Sink sink, const ParserOptions& options) : Parser(std::move(sink), options) {}

  void count_object(std::string_view object, uint64_t at) {
    if (std::exchange(last_line_, at) != 0) return warning_.clear();
    warning_ = enclosed_records_warning(object, options());
  }
  void end() override {
    if (!warning_.empty()) warn(last_line_, warning_);
  }

 private:
  uint64_t last_line_ = 0;
  std::string warning_;
};

class JsonlParser final : public JsonObjectsParser {
 public:
  JsonlParser(const ParserOptions& options, Sink sink) : JsonObjectsParser(std::move(sink), options) {}

 private:
  void line(std::string_view text, std::string_view ending) override {
    const auto content = base::trim_blanks(text);
    if (content.empty()) return;
    if (content.substr(0, 2).contains('\0')) return reject(line_number(), kHasNul);
    if (content.starts_with('[') || content == "{")
      return reject(line_number(), "expected one JSON object per line; use --format json for arrays and indented JSON");
    auto record = read_json_record(text, Format::jsonl, options());
    if (!record) {
      const bool cut = ending.empty() && !parse_input_object(text);
      return reject(line_number(), record.error().text + (!content.starts_with('{') ? "; check --format"
                                                          : cut                     ? "; the input may be truncated"
                                                                                    : ""));
    }
    count_object(text, line_number());
    record->entry.line = line_number();
    emit_at(record->point, std::move(record->entry));
  }
};

// Splits an array or a sequence of objects into single objects for RapidJSON, which cannot be fed in pieces. It drops
// the white space between tokens, so indentation does not change the stored value.
//
// A map is split into objects of one member. With a records path, the array or map is inside an enclosing object, the
// envelope, which is kept without the records and checked when it ends.
class JsonArrayParser final : public JsonObjectsParser {
 public:
  JsonArrayParser(Format format, const ParserOptions& options, Sink sink)
      : JsonObjectsParser(std::move(sink), options),
        format_(format),
        map_(format == Format::map),
        open_(map_ ? '{' : '['),
        close_(map_ ? '}' : ']') {
    for (const auto name : base::split_nonempty(options.records, '.'))
      path_.push_back(std::string(1, '"').append(name).append("\":"));
  }

  void feed(std::string_view bytes) override {
    while (!bytes.empty() && !error()) {
      if (in_string_ && !escaped_) {
        size_t n = 0;
        while (n + 1 < bytes.size() && bytes[n] != '"' && bytes[n] != '\\' && bytes[n] != '\n') ++n;
        text().append(bytes.substr(0, n));
        bytes.remove_prefix(n);
      }
      if (text().size() > kLineMax)
        return stop(depth_ > 0 ? begins_ : envelope_begins_,
                    "the object exceeds the limit of " + std::to_string(kLineMax) +
                        " bytes; if it holds many records, check --records or use --format map",
                    base::Code::too_large);
      if (current_line_ > options().skip_lines) take(bytes.front());
      if (bytes.front() == '\n' || (bytes.front() == '\r' && options().cr_ends_lines)) ++current_line_;
      bytes.remove_prefix(1);
    }
  }

 private:
  static constexpr size_t kValuelessBytesMax = size_t{16} << 20;
  enum class Next : uint8_t { document, first_element, element, comma };

  std::string& text() { return depth_ > 0 ? object_ : envelope_; }

  void line(std::string_view, std::string_view) override {}  // feed() does not split lines: a whole array may be on one
  void end() override {
    if (depth_ > 0) stop(begins_, "the JSON object is not closed; the input may be truncated");
    if (next_ != Next::document)
      stop(current_line_,
           std::string("the JSON ") + (map_ ? "map" : "array") + " is not closed; the input may be truncated");
    if (envelope_depth_ > 0) stop(envelope_begins_, "the JSON object is not closed; the input may be truncated");
    if (!started_) stop(current_line_, "the input is empty, but JSON was expected");
    if (!valueless_.empty()) refuse_key_list();
    if (!next_page_.empty() && !error())
      reject(envelope_begins_, "the export is incomplete: its field " + base::excerpt(next_page_) +
                                   " says that more pages follow; append the other pages to the input");
    JsonObjectsParser::end();
  }

  void take(char c) {
    if (in_string_) {
      if (c == '\n') return stop(current_line_, "a JSON string has no closing quote");
      text() += c;
      in_string_ = escaped_ || c != '"';
      escaped_ = !escaped_ && c == '\\';
    } else if (c == ' ' || c == '\t' || c == '\r' || c == '\n') {
      after_space_ = true;
    } else if (c == '\0') {
      stop(current_line_, kHasNul);
    } else if (depth_ > 0) {
      inside_object(c);
    } else if (started_ = true; next_ == Next::document && (envelope_depth_ > 0 || (c == '{' && !path_.empty()))) {
      inside_envelope(c);
    } else if (next_ == Next::document && !path_.empty() && format_ != Format::geojson) {
      stop(current_line_, "expected a JSON object with the field " + base::excerpt(options().records) + " but found " +
                              base::excerpt({&c, 1}) + "; check --records and --format");
    } else {
      between_objects(c);
    }
  }

  void between_objects(char c) {
    const bool in_list = next_ == Next::first_element || next_ == Next::element;
    if (map_ ? c == '"' && in_list : c == '{' && next_ != Next::comma) {
      object_.assign(1, '{');
      if (map_) object_ += '"';
      in_string_ = map_;
      depth_ = 1;
      begins_ = current_line_;
      if (in_list) next_ = Next::comma;
    } else if (c == open_ && next_ == Next::document) {
      next_ = Next::first_element;
    } else if (c == ',' && next_ == Next::comma) {
      next_ = Next::element;
    } else if (c == close_ && (next_ == Next::comma || next_ == Next::first_element)) {
      next_ = Next::document;
    } else if (c == close_ && next_ == Next::element) {
      stop(current_line_, std::string("JSON does not allow a comma before '") + close_ + "'; remove it");
    } else if (map_) {
      stop(current_line_, "unexpected " + base::excerpt({&c, 1}) + R"(; --format map reads {"key": "value", ...})");
    } else {
      stop(current_line_, std::string(next_ == Next::comma ? "expected ',' or ']'" : "expected a JSON object") +
                              " but found " + base::excerpt({&c, 1}) + "; --format json reads an array of objects");
    }
  }

  void append_token(char c) {
    const auto structural = [](char x) { return std::string_view("{}[]:,").contains(x); };
    if (after_space_ && !structural(c) && !structural(text().back())) text() += ' ';  // "1 2" must not become 12
    after_space_ = false;
    text() += c;
    in_string_ = c == '"';
  }

  void inside_object(char c) {
    const bool next_member = map_ && depth_ == 1 && c == ',';
    append_token(next_member ? '}' : c);
    if (c == '{' || c == '[') ++depth_;
    if ((c != '}' && c != ']' && !next_member) || --depth_ > 0) return;
    take_object(object_, begins_);
    object_.clear();
    if (map_) between_objects(c);
  }

  void take_object(std::string_view object, uint64_t at) {
    ++objects_;
    auto record = read_json_record(object, format_, options());
    const bool shares_line = std::exchange(last_object_line_, at) == at;
    if (!record)
      return reject(at, (shares_line ? "record " + std::to_string(objects_) + ": " : "") + record.error().text);
    if (record->warning) warn(at, record->warning);
    if (next_ == Next::document) count_object(object, at);
    record->entry.line = at;
    saw_value_ = saw_value_ || !record->entry.value.empty();
    if (format_ == Format::etcd && !saw_value_ && !options().empty_values) {
      valueless_.push_back(std::move(*record));
      valueless_bytes_ += sizeof(JsonRecord) + object.size();
      if (valueless_bytes_ > kValuelessBytesMax) refuse_key_list();
      return;
    }
    for (auto& earlier : std::exchange(valueless_, {})) emit_at(earlier.point, std::move(earlier.entry));
    emit_at(record->point, std::move(record->entry));
  }

  // etcd omits an empty value, so a listing of keys looks like an export of empty values.
  void refuse_key_list() {
    stop(valueless_.front().entry.line, "the first " + std::to_string(valueless_.size()) +
                                            " keys have no value, as with etcdctl --keys-only; export the values too, "
                                            "or use --empty-values if they are empty");
  }

  // The envelope ends with the name of the next member on the path.
  bool at_path_member() const {
    if (envelope_depth_ != matched_ + 1 || !envelope_.ends_with(path_[matched_])) return false;
    const char before = envelope_[envelope_.size() - path_[matched_].size() - 1];
    return before == '{' || before == ',';
  }

  void inside_envelope(char c) {
    if (envelope_depth_ == 0) envelope_begins_ = current_line_;
    if (at_path_member()) {
      if (matched_ + 1 == path_.size()) return start_records(c);
      if (c == '{') ++matched_;
    }
    append_token(c);
    if (c == '{' || c == '[') ++envelope_depth_;
    if (c != '}' && c != ']') return;
    if (--envelope_depth_ == 0) return end_envelope();
    matched_ = std::min(matched_, envelope_depth_ - 1);
  }

  void start_records(char c) {
    if (c != open_)
      return stop(current_line_, "field " + base::excerpt(options().records) +
                                     (map_ ? " is not an object" : " is not an array; use --format map for an object"));
    envelope_ += "[]";
    found_ = true;
    next_ = Next::first_element;
  }

  void end_envelope() {
    const std::string envelope = std::exchange(envelope_, {});
    const bool found = std::exchange(found_, false);
    if (!found && format_ == Format::geojson) return take_object(envelope, envelope_begins_);  // a single feature
    const auto members = parse_input_object(envelope);
    if (!members) return stop(envelope_begins_, base::is_utf8(envelope) ? members.error().text : kNotUtf8);
    next_page_ = next_page_field(*members);
    if (format_ == Format::etcd && !std::exchange(next_page_, {}).empty())
      reject(envelope_begins_, "the etcd export was cut short; export it again without --limit");
    // etcd omits an empty array.
    if (!found && !(format_ == Format::etcd && std::ranges::contains(*members, "header", &JsonMember::name)))
      stop(envelope_begins_,
           "the object has no field " + base::excerpt(options().records) + "; check --records and --format");
  }

  const Format format_;
  const bool map_;
  const char open_, close_;        // of the array or map
  std::vector<std::string> path_;  // each member as "name":

  std::string object_, envelope_;
  std::string next_page_;  // the field of the last envelope that announces another page
  Next next_ = Next::document;
  size_t depth_ = 0, envelope_depth_ = 0;
  size_t matched_ = 0;  // members of the path whose objects are open
  bool in_string_ = false, escaped_ = false, after_space_ = false, found_ = false;
  bool started_ = false, saw_value_ = false;
  std::vector<JsonRecord> valueless_;  // etcd: the records before the first value
  size_t valueless_bytes_ = 0;
  uint64_t objects_ = 0, last_object_line_ = 0;
  uint64_t current_line_ = 1, begins_ = 0, envelope_begins_ = 0;
};

}  // namespace

std::unique_ptr<Parser> detail::jsonl_parser(const ParserOptions& options, Sink sink) {
  return std::make_unique<JsonlParser>(options, std::move(sink));
}

std::unique_ptr<Parser> detail::json_array_parser(Format format, const ParserOptions& options, Sink sink) {
  return std::make_unique<JsonArrayParser>(format, options, std::move(sink));
}

}  // namespace cantle::client
