#include "lib/common/daemon/json.h"

#include <openssl/evp.h>
#include <rapidjson/stringbuffer.h>
#include <rapidjson/writer.h>

#include <charconv>
#include <cmath>
#include <cstdio>

#include "lib/common/base/check.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/utf8.h"

namespace cantle::daemon {
std::string to_base64(std::string_view bytes) {
  std::string out((bytes.size() + 2) / 3 * 4, '\0');
  EVP_EncodeBlock(reinterpret_cast<unsigned char*>(out.data()), reinterpret_cast<const unsigned char*>(bytes.data()),
                  static_cast<int>(bytes.size()));
  return out;
}

void Json::comma() {
  if (after_key_)
    after_key_ = false;
  else if (!first_)
    out_ += ',';
  first_ = false;
}

Json& Json::open(char bracket) {
  comma();
  out_ += bracket;
  open_.push_back(bracket == '{' ? '}' : ']');
  first_ = true;
  return *this;
}

Json& Json::end() {
  CHECK(!open_.empty() && !after_key_);
  out_ += open_.back();
  open_.pop_back();
  first_ = false;
  return *this;
}

Json& Json::key(std::string_view name) {
  CHECK(!open_.empty() && open_.back() == '}' && !after_key_);
  comma();
  quote(name);
  out_ += ':';
  after_key_ = true;
  return *this;
}

Json& Json::text(std::string_view v) {
  comma();
  quote(v);
  return *this;
}

Json& Json::real(double v) {
  if (!std::isfinite(v)) return null();  // JSON has no word for these
  char buffer[32];
  return raw({buffer, std::to_chars(buffer, buffer + sizeof buffer, v).ptr});
}

Json& Json::raw(std::string_view json) {
  comma();
  out_ += json;
  return *this;
}

Json& Json::bytes(std::string_view name, std::string_view v) {
  return base::is_utf8(v) ? member(name, v) : member(std::string(name) + "_b64", to_base64(v));
}

void Json::quote(std::string_view v) {
  rapidjson::StringBuffer quoted;
  rapidjson::Writer<rapidjson::StringBuffer>(quoted).String(v.empty() ? "" : v.data(),
                                                            static_cast<rapidjson::SizeType>(v.size()));
  // JSON allows DEL and C1 control characters in strings, but a terminal would act on them.
  out_ += base::replace_unprintable({quoted.GetString(), quoted.GetSize()}, [](std::string_view, unsigned code) {
    char escape[16];
    std::snprintf(escape, sizeof escape, "\\u%04x", code);
    return std::string(escape);
  });
}

}  // namespace cantle::daemon
