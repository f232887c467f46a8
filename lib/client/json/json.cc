#include "lib/client/json/json.h"

#include <openssl/evp.h>
#include <rapidjson/error/en.h>
#include <rapidjson/reader.h>

#include <algorithm>
#include <cctype>
#include <optional>

#include "lib/client/json/errors.h"
#include "lib/common/base/utf8.h"
#include "lib/common/daemon/json.h"

namespace cantle::client {
namespace {

// Collects the members of the outermost object. RapidJSON decodes strings in place, in a copy of `text`.
class MemberCollector : public rapidjson::BaseReaderHandler<rapidjson::UTF8<>, MemberCollector> {
 public:
  MemberCollector(std::string_view text, rapidjson::InsituStringStream& stream) : text_(text), stream_(stream) {}

  bool Null() { return value(JsonMember::Kind::null, "null"); }
  bool Bool(bool b) { return value(JsonMember::Kind::boolean, b ? "true" : "false"); }
  bool RawNumber(const char* at, rapidjson::SizeType size, bool) {
    return value(JsonMember::Kind::number, text_.substr(at - stream_.head_, size));
  }
  bool String(const char* at, rapidjson::SizeType size, bool) {
    return check_utf8({at, size}) && value(JsonMember::Kind::string, {at, size});
  }
  bool Key(const char* at, rapidjson::SizeType size, bool) {
    if (depth_ == 1 && members.size() == members_max) return refuse("too many fields", kJsonTooManyFields);
    if (depth_ == 1) members.emplace_back().name.assign(at, size);
    return check_utf8({at, size});
  }
  bool StartObject() {
    if (++depth_ == 2) nested_begin_ = stream_.Tell() - 1;
    return depth_ <= kJsonDepthMax + 1 || refuse("nesting is too deep (limit 64 levels)");
  }
  bool EndObject(rapidjson::SizeType) {
    if (--depth_ != 1) return true;
    return value(JsonMember::Kind::nested, text_.substr(nested_begin_, stream_.Tell() - nested_begin_));
  }
  bool StartArray() { return StartObject(); }
  bool EndArray(rapidjson::SizeType count) { return EndObject(count); }

  std::vector<JsonMember> members;
  size_t members_max = 0, first_element = 0;
  bool array = false;  // the outermost value
  const char* problem = nullptr;
  const char* detail = kJsonSyntax;

 private:
  bool value(JsonMember::Kind kind, std::string_view text) {
    if (depth_ != 1) return true;
    if (array) {
      const size_t index = elements_++;
      if (index < first_element || members.size() == members_max) return true;
      members.push_back({.name = std::to_string(index), .text = {}});
    }
    members.back().kind = kind;
    (kind == JsonMember::Kind::nested ? members.back().json : members.back().text) = text;
    return true;
  }
  // Checked after decoding, because RapidJSON accepts an escaped low surrogate on its own.
  bool check_utf8(std::string_view text) { return base::is_utf8(text) || refuse("a string is not valid UTF-8"); }
  bool refuse(const char* why, const char* kind = kJsonSyntax) {
    problem = why;
    detail = kind;
    return false;
  }

  std::string_view text_;
  rapidjson::InsituStringStream& stream_;
  size_t nested_begin_ = 0, elements_ = 0;
  int depth_ = 0;
};

// RapidJSON 1.1 evaluates numbers even when asked for their text: it refuses 1e400 and overflows an int on very long
// exponents. Numbers are read from the original text, so the exponents in the copy can be set to zero.
void shrink_numbers(std::string& json) {
  for (size_t i = 0; i < json.size(); ++i) {
    if (json[i] == '"') {
      for (bool escaped = true; escaped;) {
        i = json.find('"', i + 1);
        if (i == std::string::npos) return;
        escaped = (i - json.find_last_not_of('\\', i - 1)) % 2 == 0;
      }
    } else if (json[i] == 'e' || json[i] == 'E') {
      if (json[i + 1] == '+' || json[i + 1] == '-') ++i;
      while (json[i + 1] >= '0' && json[i + 1] <= '9') json[++i] = '0';
    } else if (json[i] >= '0' && json[i] <= '9') {
      // An integer too long for a double becomes a fraction of the same length.
      const size_t end = std::min(json.find_first_not_of("0123456789", i), json.size());
      if (end - i > 300 && json[i] != '0' && json[i - 1] != '.' && json[end] != '.') json[i + 1] = '.';
      i = end - 1;
    }
  }
}

std::unexpected<base::Error> not_json(std::string what, size_t offset, const char* detail = kJsonSyntax) {
  if (what.ends_with('.')) what.pop_back();
  what[0] = static_cast<char>(std::tolower(what[0]));
  base::Error error(base::Code::invalid, "not JSON: " + what + " at byte " + std::to_string(offset + 1));
  error.detail = detail;
  return base::fail(std::move(error));
}

// The position of a comma before a closing bracket or after the whole value, if that caused the error.
std::optional<size_t> trailing_comma(std::string_view text, const rapidjson::ParseResult& error) {
  const size_t at = std::min(error.Offset(), text.size());
  const auto rest = text.substr(at);
  if (error.Code() == rapidjson::kParseErrorDocumentRootNotSingular && rest.starts_with(',')) return at;
  const size_t before = text.substr(0, at).find_last_not_of(" \t\r\n");
  if (before == std::string_view::npos || text[before] != ',') return std::nullopt;
  return rest.starts_with('}') || rest.starts_with(']') ? std::optional(before) : std::nullopt;
}

base::Result<std::vector<JsonMember>> parse_members(std::string_view text, char bracket, size_t members_max,
                                                    size_t first_element = 0) {
  const size_t first = std::min(text.find_first_not_of(" \t\r\n"), text.size());
  if (!text.substr(first).starts_with(bracket)) return not_json(std::string("'") + bracket + "' is missing", first);
  std::string copy(text);
  shrink_numbers(copy);
  rapidjson::InsituStringStream stream(copy.data());
  MemberCollector collector(text, stream);
  collector.members_max = members_max;
  collector.first_element = first_element;
  collector.array = bracket == '[';
  collector.members.reserve(8);
  const auto result =
      rapidjson::Reader().Parse<rapidjson::kParseInsituFlag | rapidjson::kParseNumbersAsStringsFlag>(stream, collector);
  if (result.IsError() && !collector.problem)
    if (const auto comma = trailing_comma(text, result)) return not_json("remove the trailing comma", *comma);
  if (result.IsError())
    return not_json(collector.problem ? collector.problem : rapidjson::GetParseError_En(result.Code()), result.Offset(),
                    collector.detail);
  if (stream.Tell() != text.size()) return not_json("unexpected NUL", stream.Tell());
  return std::move(collector.members);
}

}  // namespace

base::Result<std::vector<JsonMember>> parse_json_object(std::string_view text, size_t members_max) {
  return parse_members(text, '{', members_max);
}

base::Result<std::vector<JsonMember>> parse_json_array(std::string_view text, size_t first, size_t count) {
  return parse_members(text, '[', count, first);
}

base::Result<std::string> from_base64(std::string_view text) {
  if (text.size() % 4 != 0) return base::fail(base::Code::invalid, "not base64: the length is not a multiple of four");
  std::string out(text.size() / 4 * 3, '\0');
  if (text.empty()) return out;
  EVP_DecodeBlock(reinterpret_cast<unsigned char*>(out.data()), reinterpret_cast<const unsigned char*>(text.data()),
                  static_cast<int>(text.size()));
  if (text.ends_with('=')) out.pop_back();
  if (text.ends_with("==")) out.pop_back();
  // OpenSSL tolerates white space and misplaced padding. Only the canonical form encodes back to the same text.
  if (daemon::to_base64(out) != text)
    return base::fail(base::Code::invalid, "not base64: invalid character or padding");
  return out;
}

}  // namespace cantle::client
