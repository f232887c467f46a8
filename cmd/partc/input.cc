#include "cmd/partc/input.h"

#include <absl/time/time.h>

#include <algorithm>
#include <utility>

#include "cmd/partc/bulk/input_feed.h"
#include "cmd/partc/formats/duplicates.h"
#include "cmd/partc/formats/format_row.h"
#include "cmd/partc/formats/input_expiry.h"
#include "cmd/partc/points.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/text_input.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/map/redis_format.h"

namespace cantle::partc {

base::Status prepare_input(Tool& tool, const CommonFlags& flags, InputFlags* input) {
  TRY_ASSIGN(input->dimensions, table_dimensions(tool, flags));
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto map, tool.map(flags.table, timeout));
  input->far_expiry = model::redis_format(map->options) != model::RedisFormat::plain;
  // Without a default TTL the records are permanent anyway.
  input->exports_are_permanent = !flags.ttl && model::default_ttl_ms(*map) != 0;
  input->allow_unknown_ttls = flags.ttl.has_value();
  input->warn = [&tool](const std::string& text) { tool.report(base::Code::invalid, "warning: " + text); };
  return base::ok();
}

static base::Result<std::shared_ptr<client::Duplicates>> make_duplicates(const std::string& name) {
  using client::Duplicates;
  if (name == "fail") return std::make_shared<Duplicates>(Duplicates::Policy::fail);
  if (name == "first") return std::make_shared<Duplicates>(Duplicates::Policy::first);
  if (name == "last") return std::make_shared<Duplicates>(Duplicates::Policy::last);
  return base::fail(base::Code::usage, "--duplicates must be fail, first or last, not " + base::excerpt(name));
}

base::Result<client::ParserOptions> parser_options(const InputFlags& flags) {
  client::ParserOptions options{.key_field = flags.key_field,
                                .value_field = flags.value_field,
                                .skip_lines = flags.skip_lines,
                                .encoding = flags.encoding,
                                .strict = flags.strict,
                                .check_only = flags.check_only};
  if (!flags.key_fields.empty()) {
    if (std::ranges::count(flags.key_fields, "") != 0)
      return base::fail(base::Code::usage, "--key-fields has an empty name; expected a list such as region,id");
    options.key_field = flags.key_fields.front();
    options.more_key_fields.assign(flags.key_fields.begin() + 1, flags.key_fields.end());
    options.key_separator = flags.key_separator;
  }
  options.dimensions = flags.dimensions;
  options.point_fields = flags.point_fields;
  options.records = flags.records;
  options.expiry_times = !flags.expires_field.empty();
  options.ttl_field = options.expiry_times ? flags.expires_field : flags.ttl_field;
  options.time_zone = flags.time_zone;
  if (absl::TimeZone zone; !flags.time_zone.empty() && !absl::LoadTimeZone(flags.time_zone, &zone))
    return base::fail(base::Code::usage, "unknown time zone " + base::excerpt(flags.time_zone) +
                                             "; use UTC or a name from the tzdata package, such as Europe/Berlin");
  options.empty_values = flags.empty_values;
  TRY_ASSIGN(options.duplicates, make_duplicates(flags.duplicates));
  if (flags.last_row == "skip") options.last_row = client::LastRow::skip;
  if (flags.last_row == "keep") options.last_row = client::LastRow::keep;
  if (!flags.last_row.empty() && !options.last_row)
    return base::fail(base::Code::usage, "--last-row must be skip or keep, not " + base::excerpt(flags.last_row));
  options.decimal_comma = flags.decimal_comma;
  options.short_rows = flags.short_rows;
  options.crlf = flags.crlf;
  options.far_expiry = flags.far_expiry;
  options.exports_are_permanent = flags.exports_are_permanent;
  if (!flags.check_only) options.warn = flags.warn;
  for (const auto& part : flags.base64) {
    if (part != "key" && part != "value")
      return base::fail(base::Code::usage, "--base64 must be key, value or key,value, not " + base::excerpt(part));
    (part == "key" ? options.base64_key : options.base64_value) = true;
  }
  const std::string delimiter = flags.delimiter == "tab" || flags.delimiter == "\\t" ? "\t" : flags.delimiter;
  if (delimiter.size() > 1 || delimiter.find_first_of("\"\r\n") != std::string::npos)
    return base::fail(base::Code::usage,
                      "--delimiter must be 'tab' or one ASCII character other than a quote or newline");
  if (!delimiter.empty()) options.delimiter = delimiter.front();
  if (flags.header || flags.no_header) options.header = flags.header;
  if (flags.escapes == "backslash") options.escapes = client::Escapes::backslash;
  if (flags.escapes == "quotes") options.escapes = client::Escapes::quotes;
  if (flags.escapes == "both") options.escapes = client::Escapes::both;
  if (flags.escapes == "none") options.escapes = client::Escapes::none;
  if (!flags.escapes.empty() && !options.escapes)
    return base::fail(base::Code::usage,
                      "--escapes must be backslash, quotes, both or none, not " + base::excerpt(flags.escapes));
  return options;
}

base::Status settle_ttl(const InputFlags& flags, client::Entry& entry) {
  if (entry.ttl_ms != client::kUnknownTtl) return base::ok();
  entry.ttl_ms.reset();
  if (flags.allow_unknown_ttls) return base::ok();
  return base::fail(base::Code::invalid,
                    "line " + std::to_string(entry.line) + ": key " + base::excerpt(entry.key) +
                        " has a lease, and the export does not say when it ends; remove such keys from the file, or "
                        "give all records a lifetime with --ttl, such as --ttl 60s or --ttl never");
}

base::Status read_records(const std::string& path, const InputFlags& flags, client::Sink sink,
                          const std::function<base::Status()>& check) {
  TRY_ASSIGN(const auto format, client::parse_format(flags.format));
  TRY_ASSIGN(const auto options, parser_options(flags));
  base::Status settled = base::ok();
  const auto add = [&](client::Entry&& entry) {
    if (settled) settled = settle_ttl(flags, entry);
    if (settled) sink.entry(std::move(entry));
  };
  const auto check_so_far = [&] { return settled && check ? check() : settled; };
  TRY_ASSIGN(const auto parser, client::make_parser(format, options, {.entry = add, .rejected = sink.rejected}));
  TRY_ASSIGN(auto input, daemon::TextInput::open(path, options.encoding));
  auto status = client::parse_input(input, *parser, [&](size_t) { return check_so_far(); });
  if (status) status = check_so_far();
  if (!status) return base::fail(std::move(status).error().wrap(daemon::input_name(path)));
  return status;
}

}  // namespace cantle::partc
