// What `partc load` reads: every format, with and without decoding.
//
// What holds whatever comes: the same entries and refusals however it is cut, every entry within the limits, and what
// was taken is written and read again the same. The first byte says the format; one of 0x80 and above selects
// options for the whole input layer instead, and 'k' selects keys made of several fields.
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/partc/formats/format.h"
#include "lib/common/base/check.h"
#include "lib/common/base/printable.h"
#include "lib/client/json/json.h"
#include "lib/common/daemon/config_syntax.h"
#include "lib/common/daemon/text_input.h"

namespace {

using namespace cantle::client;

struct Read {
  std::vector<Entry> entries;
  std::vector<Rejected> rejected;
  std::optional<cantle::base::Error> error;
};

Read read(Format format, std::string_view bytes, size_t step, const ParserOptions& options = {}) {
  Read out;
  const auto parser = *make_parser(format, options,
                                   {.entry = [&](Entry&& e) { out.entries.push_back(std::move(e)); },
                                    .rejected = [&](Rejected&& r) { out.rejected.push_back(std::move(r)); }});
  for (size_t at = 0; at < bytes.size(); at += step) parser->feed(bytes.substr(at, step));
  parser->finish();
  out.error = parser->error();
  return out;
}

// The result must not depend on how the input is cut, and every reason for a rejection must be printable.
Read read_checked(Format format, std::string_view bytes, size_t step, const ParserOptions& options) {
  auto whole = read(format, bytes, step, options);
  const auto pieces = read(format, bytes, 5, options);
  CHECK(whole.entries == pieces.entries && whole.rejected == pieces.rejected && whole.error == pieces.error);
  for (const auto& r : whole.rejected) CHECK(cantle::base::printable(r.why) == r.why);
  return whole;
}

// Decoding, format inference and the configuration syntax. Each bit of `choice` sets one option.
void check_input_layer(uint8_t choice, std::string_view bytes) {
  constexpr size_t kTextMax = size_t{1} << 20;
  const auto decode = [bytes](size_t step) {
    const auto source = [rest = bytes, step]() mutable -> cantle::base::Result<std::string> {
      std::string head(rest.substr(0, step));
      rest.remove_prefix(head.size());
      return head;
    };
    return cantle::daemon::TextInput(source).read_all(kTextMax);
  };
  const auto text = decode(bytes.size()), again = decode(5);
  CHECK(text.has_value() == again.has_value());
  if (!text) return;
  CHECK(*text == *again);
  const auto settings = cantle::daemon::parse_config(*text);
  CHECK(settings || settings.error().text.starts_with("line "));

  ParserOptions options;
  if (choice & 4) options.key_field = choice & 8 ? "1" : "id";
  if (choice & 8) options.header = false;
  if (choice & 48) options.escapes = static_cast<Escapes>((choice >> 4 & 3) - 1);
  options.strict = (choice & 64) != 0;
  constexpr Format kFormats[] = {Format::automatic, Format::csv, Format::tsv, Format::json};
  const auto format = kFormats[choice & 3];
  if (!make_parser(format, options, {})) return;
  const auto whole = read_checked(format, *text, kTextMax, options);
  options.check_only = true;
  CHECK(read(format, *text, kTextMax, options).error == whole.error);
  if (format != Format::automatic && !options.key_field.empty())
    for (const auto& e : whole.entries) CHECK(parse_json_object(e.value).has_value());
}

// --key-fields region,id. The separator can overlap with itself, and no key may have an empty part.
void check_key_fields(std::string_view bytes) {
  ParserOptions options;
  options.key_field = "region";
  options.more_key_fields = {"id"};
  options.key_separator = "--";
  for (const auto format : {Format::csv, Format::tsv, Format::jsonl, Format::json, Format::deb822}) {
    const auto whole = read_checked(format, bytes, bytes.size(), options);
    for (const auto& e : whole.entries) {
      const size_t at = e.key.find(options.key_separator);
      CHECK(at != std::string::npos && at > 0 && at + options.key_separator.size() < e.key.size());
      CHECK(e.key.size() <= cantle::model::kKeyMax);
    }
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size < 2) return 0;
  const auto format = data[0] == 'j' ? Format::jsonl : data[0] == 't' ? Format::tsv_dump : Format::deb822;
  const std::string_view bytes(reinterpret_cast<const char*>(data) + 1, size - 1);
  if (data[0] >= 0x80) return check_input_layer(data[0], bytes), 0;
  if (data[0] == 'k') return check_key_fields(bytes), 0;
  const auto whole = read(format, bytes, bytes.size());
  const auto pieces = read(format, bytes, 5);
  CHECK(whole.entries == pieces.entries && whole.rejected == pieces.rejected);
  std::string text;
  std::vector<Entry> written;
  for (const auto& e : whole.entries) {
    CHECK(!e.key.empty() && e.key.size() <= cantle::model::kKeyMax && e.value.size() <= cantle::model::kValueMax);
    if (e.deleted) continue;  // no dump has one
    if (format == Format::deb822 && e.value.find("\r\n") != std::string::npos) continue;  // dump refuses it
    write_entry(format == Format::tsv_dump ? Format::tsv : format, e.key, e.value, &text);
    written.push_back(e);
  }
  if (text.empty()) return 0;
  const auto again = read(format, text, text.size());
  CHECK(again.rejected.empty() && again.entries.size() == written.size());
  for (size_t n = 0; n < written.size(); n++) {
    auto value = written[n].value;
    // The last stanza of a file may lack its newline, no other can.
    if (format == Format::deb822 && !value.ends_with('\n')) value += '\n';
    CHECK(again.entries[n].key == written[n].key && again.entries[n].value == value);
  }
  return 0;
}
