#include "cmd/partc/formats/json_record.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "cmd/partc/formats/input_expiry.h"
#include "cmd/partc/formats/input_point.h"
#include "lib/client/json/errors.h"
#include "lib/client/json/json.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/integer.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/utf8.h"

namespace cantle::client {
namespace {

using Kind = JsonMember::Kind;
using JsonMembers = std::vector<JsonMember>;

std::unexpected<base::Error> bad_field(std::string_view name, const std::string& problem) {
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

// MongoDB's Extended JSON wraps a value in an object that names its type, such as {"$oid": "65a1"}.
JsonMember without_type_wrapper(JsonMember member) {
  while (member.json.starts_with('{')) {
    auto inner = parse_json_object(member.json, 1).value_or(JsonMembers{});
    if (inner.size() != 1 || !inner.front().name.starts_with('$')) break;
    inner.front().name = std::move(member.name);
    member = std::move(inner.front());
  }
  return member;
}

// Reads NAME or NAME_b64. The unused one may be null, which is what jq makes of a missing field. Output saved from
// release 1.0 has both, with NAME in %XX form.
base::Result<std::optional<std::string>> bytes_of(JsonMembers& members, const std::string& name) {
  TRY_ASSIGN(auto* plain, find_field(members, name));
  TRY_ASSIGN(const auto* encoded, find_field(members, name + "_b64"));
  if (plain && encoded && encoded->kind == Kind::null) encoded = nullptr;
  if (plain && plain->kind == Kind::null) {
    if (!encoded)
      return bad_field(name,
                       "is null; give a string, or pass on '" + name + "_b64', which holds bytes that are not UTF-8");
    plain = nullptr;
  }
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

// Follows a path such as "user.emails.0". A member whose name contains the dots takes precedence.
base::Result<std::optional<JsonMember>> find_path(JsonMembers& members, std::string_view path) {
  TRY_ASSIGN(const auto* exact, find_field(members, path));
  if (exact) return *exact;
  if (path.starts_with('.')) return find_path(members, path.substr(1));
  for (size_t dot = path.find('.'); dot != std::string_view::npos; dot = path.find('.', dot + 1)) {
    TRY_ASSIGN(const auto* outer, find_field(members, path.substr(0, dot)));
    if (!outer || outer->kind != Kind::nested) continue;
    const auto rest = path.substr(std::min(path.find_first_not_of('.', dot), path.size()));
    const size_t index = base::leading_integer<size_t>(rest).value_or(0);
    TRY_ASSIGN(auto inner, outer->json.starts_with('[') ? parse_json_array(outer->json, index, 1)
                                                        : parse_input_object(outer->json));
    TRY_ASSIGN(auto found, find_path(inner, path.substr(dot + 1)));
    if (found) return found;
  }
  return std::nullopt;
}

class ObjectReader {
 public:
  ObjectReader(JsonMembers members, Format format, const ParserOptions& options)
      : members_(std::move(members)), format_(format), options_(options) {}

  base::Result<JsonRecord> read(std::string_view text) {
    const auto status = read_fields(text);
    if (status) return std::move(record_);
    const auto& key = record_.entry.key;
    if (key.empty()) return base::fail(status.error());
    const auto name = options_.base64_key ? from_base64(key).value_or(key) : key;
    return base::fail(status.error().code, "key " + base::excerpt(name) + ": " + status.error().text);
  }

 private:
  base::Status read_fields(std::string_view text) {
    if (format_ == Format::map)
      TRY(read_map_member());
    else
      TRY(options_.key_field.empty() ? read_pair() : read_named(text));
    if (options_.dimensions != 0) TRY(read_point());
    if (!options_.ttl_field.empty()) TRY(read_ttl());
    if (format_ == Format::etcd && is_set("lease") && !record_.entry.ttl_ms && !record_.entry.expires_ms)
      record_.entry.ttl_ms = kUnknownTtl;
    if (format_ == Format::consul && is_set("flags")) record_.warning = "the flags of Consul keys are not stored";
    return base::ok();
  }

  base::Result<std::optional<JsonMember>> field(const std::string& path) {
    TRY_ASSIGN(auto found, find_path(members_, path));
    if (!found && format_ == Format::geojson) return find_path(members_, "properties." + path);
    return found;
  }

  bool is_set(std::string_view name) const {
    return std::any_of(members_.begin(), members_.end(),
                       [&](const auto& m) { return m.name == name && m.text != "0"; });
  }

  // Suggests --records if an array of objects is among the members.
  std::string records_hint() const {
    for (const auto& m : members_)
      if (m.json.starts_with('[') && m.json.find('{') == m.json.find_first_not_of("[ "))
        return "; if the array " + base::excerpt(m.name) + " holds the records, name it with --records";
    return "";
  }

  // {"key": …, "value": …}, as dump, scan and get write it.
  base::Status read_pair() {
    auto& entry = record_.entry;
    TRY_ASSIGN(const auto* version, find_field(members_, "version"));
    if (version) entry.version = version->text;
    TRY_ASSIGN(const auto* expiry, find_field(members_, "expires_ms"));
    for (const auto& m : members_) {
      const std::string_view name = m.name;
      if (name == "key" || name == "value" || name == "key_b64" || name == "value_b64" || name == "version") continue;
      if ((name == "point" && options_.dimensions != 0) || (!name.empty() && name == options_.ttl_field)) continue;
      if ((version || expiry) && (name == "ttl_ms" || name == "lsn" || name == "lag_ms")) continue;
      if (name == "expires_ms") {
        entry.exported_without_expiry = m.kind == Kind::null;
        if (m.kind == Kind::null) continue;
        TRY_ASSIGN(entry.expires_ms, parse_expiry(m.text));
        continue;
      }
      if (name != "deleted")
        return base::fail(base::Code::invalid, "unknown field " + base::excerpt(name) +
                                                   "; use --key-field NAME to store whole objects, or --format map "
                                                   "if the names are the keys" +
                                                   records_hint());
      if (m.kind != Kind::boolean) return bad_field(name, "must be true or false");
      entry.deleted = m.text == "true";
    }
    TRY_ASSIGN(auto key, bytes_of(members_, "key"));
    if (!key) return bad_field("key", "is missing");
    entry.key = std::move(*key);
    TRY_ASSIGN(auto value, bytes_of(members_, "value"));
    if (!value && !entry.deleted) return bad_field("value", "is missing");
    if (value && entry.deleted) return bad_field("value", "is not allowed when 'deleted' is true");
    if (value) entry.value = std::move(*value);
    return base::ok();
  }

  base::Status read_named(std::string_view text) {
    const auto collection = [](const auto& m) { return m.name == "type" && m.text == "FeatureCollection"; };
    if (format_ == Format::geojson && std::ranges::any_of(members_, collection))
      return base::fail(base::Code::invalid,
                        "expected a GeoJSON feature but found a collection; use --format json to store it whole");
    TRY_ASSIGN(record_.entry.key, read_key_field(options_.key_field));
    if (!options_.more_key_fields.empty()) {
      std::vector<std::string> parts{record_.entry.key};
      for (const auto& name : options_.more_key_fields) {
        TRY_ASSIGN(parts.emplace_back(), read_key_field(name));
      }
      TRY_ASSIGN(record_.entry.key, join_key(options_, parts));
    }
    if (!options_.value_field.empty()) return read_value();
    if (!options_.check_only || text.size() > model::kValueMax) record_.entry.value = text;
    return base::ok();
  }

  base::Result<std::string> read_key_field(const std::string& name) {
    TRY_ASSIGN(auto key, field(name));
    if (key) {
      auto plain = without_type_wrapper(std::move(*key));
      return take_field(plain, name != "_id" || plain.kind != Kind::nested);  // a MongoDB _id may be a document
    }
    if (format_ == Format::geojson)
      return bad_field(name, "is missing from the GeoJSON feature; name a property with --key-field");
    std::string names;
    for (const auto& m : members_) names.append(names.empty() ? "" : ", ").append(m.name);
    return bad_field(name, "is missing; --key-field must be one of " + base::excerpt(names) + records_hint());
  }

  // Afterwards members_ are those of the member's value, which is where the field options apply.
  base::Status read_map_member() {
    auto member = std::move(members_.front());
    record_.entry.key = member.name;
    members_.clear();
    if (!options_.value_field.empty() || !options_.ttl_field.empty() || options_.dimensions != 0) {
      if (!member.json.starts_with('{')) return bad_field(member.name, "must be an object to have fields");
      TRY_ASSIGN(members_, parse_input_object(member.json));
    }
    if (!options_.value_field.empty()) return read_value();
    TRY_ASSIGN(record_.entry.value, take_field(member, false));
    return base::ok();
  }

  base::Status read_value() {
    TRY_ASSIGN(auto value, field(options_.value_field));
    // etcd omits an empty value, and Consul's HTTP API writes null for it.
    if (value ? value->kind == Kind::null && options_.base64_value : format_ == Format::etcd) return base::ok();
    if (!value) return bad_field(options_.value_field, "is missing; check --value-field");
    TRY_ASSIGN(record_.entry.value, take_field(*value, false));
    return base::ok();
  }

  base::Status read_point() {
    static const std::vector<std::string> kDumped{"point"};
    std::vector<std::string> texts;
    for (const auto& name : options_.point_fields.empty() ? kDumped : options_.point_fields) {
      TRY_ASSIGN(auto found, field(name));
      if (!found || found->kind == Kind::null)
        return bad_field(name, std::string(found ? "is null" : "is missing") +
                                   "; a spatial table needs a point, see --point-fields");
      texts.push_back(std::move(found->kind == Kind::nested ? found->json : found->text));
    }
    TRY_ASSIGN(record_.point, input_point({texts.begin(), texts.end()}, options_.dimensions, options_.decimal_comma));
    return base::ok();
  }

  base::Status read_ttl() {
    TRY_ASSIGN(const auto ttl, field(options_.ttl_field));
    if (!ttl || record_.entry.deleted) return base::ok();
    if (ttl->kind == Kind::null) return set_lifetime(record_.entry, options_, options_.ttl_field, "");
    const auto plain = without_type_wrapper(*ttl);
    return set_lifetime(record_.entry, options_, options_.ttl_field,
                        plain.kind == Kind::nested ? plain.json : plain.text);
  }

  JsonMembers members_;
  const Format format_;
  const ParserOptions& options_;
  JsonRecord record_;
};

}  // namespace

base::Result<JsonMembers> parse_input_object(std::string_view text) {
  constexpr size_t kMembersMax = model::kValueMax / 4;
  auto members = parse_json_object(text, kMembersMax);
  if (members || members.error().detail != client::kJsonTooManyFields) return members;
  return base::fail(base::Code::invalid, "an object has more than " + std::to_string(kMembersMax) +
                                             " fields; use --format map if their names are the keys");
}

std::string enclosed_records_warning(std::string_view text, const ParserOptions& options) {
  if (options.key_field.empty() || !options.records.empty()) return "";
  for (const auto& member : parse_input_object(text).value_or(JsonMembers{})) {
    if (!member.json.starts_with('[')) continue;
    auto first = parse_json_array(member.json, 0, 1).value_or(JsonMembers{});
    if (const auto key = find_path(first, "0." + options.key_field); key && *key)
      return "the whole input is one record; if the array " + base::excerpt(member.name) +
             " holds the records, name it with --records";
  }
  return "";
}

base::Result<JsonRecord> read_json_record(std::string_view text, Format format, const ParserOptions& options) {
  auto members = parse_input_object(text);
  if (!members)
    return base::fail(base::Code::invalid, base::is_utf8(text) ? members.error().text : std::string(kNotUtf8));
  return ObjectReader(std::move(*members), format, options).read(text);
}

}  // namespace cantle::client
