#include <optional>

#include "cmd/partc/formats/format.h"
#include "lib/base/bytes.h"
#include "lib/base/printable.h"
#include "lib/base/utf8.h"
#include "lib/client/json/json.h"
#include "lib/daemon/text_input.h"
#include "lib/model/expiry.h"
#include "lib/model/series.h"

namespace cantle::client {
namespace {

using Kind = JsonMember::Kind;
using JsonMembers = std::vector<JsonMember>;

tl::unexpected<base::Error> bad_field(std::string_view name, const std::string& problem) {
  return base::fail(base::Code::invalid, "field " + base::excerpt(name) + " " + problem);
}

// Null if the object has no such field.
base::Result<JsonMember*> find_field(JsonMembers& members, std::string_view name) {
  JsonMember* found = nullptr;
  for (auto& m : members) {
    if (m.name != name) continue;
    if (found) return bad_field(name, "appears twice");
    found = &m;
  }
  return found;
}

// A string yields its content, any other type its JSON text.
base::Result<std::string> take_field(JsonMember& m, bool is_key) {
  if (is_key && m.kind != Kind::string && m.kind != Kind::number)
    return bad_field(m.name, "must be a string or a number");
  if (m.kind == Kind::null) return bad_field(m.name, "is null; use \"\" for an empty value");
  return std::move(m.kind == Kind::nested ? m.json : m.text);
}

// Reads NAME or NAME_b64. --json prints both, with NAME in %XX form.
base::Result<std::optional<std::string>> bytes_of(JsonMembers& members, const std::string& name) {
  TRY_ASSIGN(auto* plain, find_field(members, name));
  TRY_ASSIGN(const auto* encoded, find_field(members, name + "_b64"));
  std::optional<std::string> text;
  if (plain) {
    TRY_ASSIGN(text, take_field(*plain, name == "key"));
  }
  if (!encoded) return text;
  if (encoded->kind != Kind::string) return bad_field(encoded->name, "must be a string");
  auto bytes = from_base64(encoded->text);
  if (!bytes) return bad_field(encoded->name, "is " + bytes.error().text);
  if (text && *text != *bytes && base::unescape(*text).value_or(*text) != *bytes)
    return bad_field(name, "differs from '" + encoded->name + "'; remove one of them");
  return std::optional(std::move(*bytes));
}

// The coordinates in the point fields, separated by commas. A field holds a number, an array or a string.
base::Result<std::string> json_point(JsonMembers& members, const ParserOptions& options) {
  static const std::vector<std::string> kDumped{"point"};
  std::string text;
  for (const auto& name : options.point_fields.empty() ? kDumped : options.point_fields) {
    TRY_ASSIGN(const auto* field, find_field(members, name));
    if (!field) return bad_field(name, "is missing; a spatial table needs a point, see --point-fields");
    text.append(field->json.starts_with('[') ? field->json.substr(1, field->json.size() - 2) : field->text).append(",");
  }
  text.pop_back();
  return text;
}

base::Result<std::optional<uint64_t>> json_expiry(JsonMembers& members) {
  TRY_ASSIGN(const auto* field, find_field(members, "expires_ms"));
  if (field->kind == Kind::null) return std::nullopt;
  const auto ms = model::parse_number(field->text).value_or(-1);
  if (ms != 0 && (ms < model::kExpiresInputMinMs || static_cast<uint64_t>(ms) > model::kExpiresMaxMs))
    return bad_field(field->name, "must be a Unix time in milliseconds, or 0 for never");
  return static_cast<uint64_t>(ms);
}

// {"key": …, "value": …}, as dump writes it.
base::Result<Entry> json_record(JsonMembers& members, bool spatial) {
  Entry entry;
  for (const auto& m : members) {
    const std::string_view name = m.name;
    if (name == "key" || name == "value" || name == "key_b64" || name == "value_b64") continue;
    if (name == "point" && spatial) continue;
    if (name == "version") continue;  // --json prints it; loading stamps a new one
    if (name == "expires_ms") {
      TRY_ASSIGN(entry.expires_ms, json_expiry(members));
      continue;
    }
    if (name != "deleted")
      return base::fail(base::Code::invalid,
                        "unknown field " + base::excerpt(name) + "; use --key-field NAME to store whole objects");
    if (m.kind != Kind::boolean) return bad_field(name, "must be true or false");
    entry.deleted = m.text == "true";
  }
  TRY_ASSIGN(auto key, bytes_of(members, "key"));
  TRY_ASSIGN(auto value, bytes_of(members, "value"));
  if (!key) return bad_field("key", "is missing");
  if (!value && !entry.deleted) return bad_field("value", "is missing");
  if (value && entry.deleted) return bad_field("value", "is not allowed when 'deleted' is true");
  entry.key = std::move(*key);
  if (value) entry.value = std::move(*value);
  return entry;
}

base::Result<Entry> json_key_and_value(JsonMembers* members, std::string_view text, const ParserOptions& options) {
  if (options.key_field.empty()) return json_record(*members, options.dimensions != 0);
  Entry entry;
  TRY_ASSIGN(auto* key, find_field(*members, options.key_field));
  if (!key) {
    std::string names;
    for (const auto& m : *members) names.append(names.empty() ? "" : ", ").append(m.name);
    return bad_field(options.key_field, "is missing; --key-field must be one of " + base::excerpt(names));
  }
  TRY_ASSIGN(entry.key, take_field(*key, true));
  if (options.value_field.empty()) {
    entry.value = text;
    return entry;
  }
  TRY_ASSIGN(auto* value, find_field(*members, options.value_field));
  if (!value) return bad_field(options.value_field, "is missing; check --value-field");
  TRY_ASSIGN(entry.value, value == key ? base::Result<std::string>(entry.key) : take_field(*value, false));
  return entry;
}

base::Result<Entry> json_entry(std::string_view text, const ParserOptions& options) {
  auto members = parse_json_object(text);
  if (!members)
    return base::fail(base::Code::invalid, base::is_utf8(text) ? members.error().text : std::string(kNotUtf8));
  if (options.dimensions == 0) return json_key_and_value(&*members, text, options);
  TRY_ASSIGN(const auto point, json_point(*members, options));
  TRY_ASSIGN(auto entry, json_key_and_value(&*members, text, options));
  TRY(set_point(entry, point, options.dimensions));
  return entry;
}

class JsonlParser final : public Parser {
 public:
  JsonlParser(const ParserOptions& options, Sink sink) : Parser(std::move(sink), options) {}

 private:
  void line(std::string_view text, bool) override {
    const auto content = daemon::trim_blanks(text);
    if (content.empty() || (skips_records() && base::is_utf8(text))) return;
    if (content.starts_with('[') || content == "{")
      return reject_format("expected one JSON object per line; use --format json for arrays and indented JSON");
    auto entry = json_entry(text, options());
    if (!entry) return reject(line_number(), entry.error().text + (content.starts_with('{') ? "" : "; check --format"));
    entry->line = line_number();
    emit(std::move(*entry));
  }
};

// Splits an array or a sequence of objects into single objects for RapidJSON, which cannot be fed in pieces. It drops
// the white space between tokens, so indentation does not change the stored value.
class JsonArrayParser final : public Parser {
 public:
  JsonArrayParser(const ParserOptions& options, Sink sink) : Parser(std::move(sink), options) {}

  void feed(std::string_view bytes) override {
    while (!bytes.empty() && !error()) {
      if (in_string_ && !escaped_) {
        size_t n = 0;
        while (n + 1 < bytes.size() && bytes[n] != '"' && bytes[n] != '\\' && bytes[n] != '\n') ++n;
        object_.append(bytes.substr(0, n));
        bytes.remove_prefix(n);
      }
      if (object_.size() > kLineMax)
        return stop(begins_, "the object exceeds the limit of " + std::to_string(kLineMax) + " bytes",
                    base::Code::too_large);
      if (current_line_ > options().skip_lines) take(bytes.front());
      if (bytes.front() == '\n') ++current_line_;
      bytes.remove_prefix(1);
    }
  }

 private:
  enum class Next : uint8_t { document, first_element, element, comma };

  void line(std::string_view, bool) override {}  // feed() does not split lines: a whole array may be on one
  void end() override {
    if (depth_ > 0) stop(begins_, "the JSON object is not closed; the input may be truncated");
    if (next_ != Next::document) stop(current_line_, "the JSON array is not closed; the input may be truncated");
  }

  void take(char c) {
    if (in_string_) {
      if (c == '\n') return stop(current_line_, "a JSON string has no closing quote");
      object_ += c;
      in_string_ = escaped_ || c != '"';
      escaped_ = !escaped_ && c == '\\';
    } else if (c == ' ' || c == '\t' || c == '\r' || c == '\n') {
      after_space_ = true;
    } else if (depth_ > 0) {
      inside_object(c);
    } else {
      between_objects(c);
    }
  }

  void between_objects(char c) {
    if (c == '{' && next_ != Next::comma) {
      object_.assign(1, c);
      depth_ = 1;
      begins_ = current_line_;
      if (next_ != Next::document) next_ = Next::comma;
    } else if (c == '[' && next_ == Next::document) {
      next_ = Next::first_element;
    } else if (c == ',' && next_ == Next::comma) {
      next_ = Next::element;
    } else if (c == ']' && (next_ == Next::comma || next_ == Next::first_element)) {
      next_ = Next::document;
    } else if (c == ']' && next_ == Next::element) {
      stop(current_line_, "JSON does not allow a comma before ']'; remove it");
    } else {
      stop(current_line_, std::string(next_ == Next::comma ? "expected ',' or ']'" : "expected a JSON object") +
                              " but found " + base::excerpt({&c, 1}) + "; --format json reads an array of objects");
    }
  }

  void inside_object(char c) {
    const auto structural = [](char x) { return std::string_view("{}[]:,").find(x) != std::string_view::npos; };
    if (after_space_ && !structural(c) && !structural(object_.back())) object_ += ' ';  // "1 2" must not become 12
    after_space_ = false;
    object_ += c;
    in_string_ = c == '"';
    if (c == '{' || c == '[') ++depth_;
    if ((c != '}' && c != ']') || --depth_ > 0) return;
    if (skips_records() && base::is_utf8(object_)) return object_.clear();
    auto entry = json_entry(object_, options());
    object_.clear();
    if (!entry) return reject(begins_, entry.error().text);
    entry->line = begins_;
    emit(std::move(*entry));
  }

  std::string object_;
  Next next_ = Next::document;
  size_t depth_ = 0;
  bool in_string_ = false, escaped_ = false, after_space_ = false;
  uint64_t current_line_ = 1, begins_ = 0;
};

}  // namespace

std::unique_ptr<Parser> detail::jsonl_parser(const ParserOptions& options, Sink sink) {
  return std::make_unique<JsonlParser>(options, std::move(sink));
}

std::unique_ptr<Parser> detail::json_array_parser(const ParserOptions& options, Sink sink) {
  return std::make_unique<JsonArrayParser>(options, std::move(sink));
}

}  // namespace cantle::client
