#include "cmd/partc/key_spelling.h"

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>

#include "cmd/partc/pipeline.h"
#include "cmd/partc/points.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/utf8.h"
#include "lib/common/daemon/duration.h"

namespace cantle::partc {
namespace {

std::optional<std::string> other_reading(std::string_view text, const DeleteFlags& flags) {
  if (flags.escaped || text.find('%') == std::string_view::npos) return std::nullopt;
  if (!flags.literal) return text.size() <= model::kKeyMax ? std::optional(std::string(text)) : std::nullopt;
  // JSON escapes only the keys that are not UTF-8.
  const auto key = base::unescape(text);
  return key && !base::is_utf8(*key) ? std::optional(*key) : std::nullopt;
}

base::Result<std::optional<std::string>> first_existing_key(Tool& tool, const CommonFlags& flags,
                                                            std::vector<std::string> keys) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto level, parse_level(flags.level));
  TRY(tool.client({.deadline = timeout}));
  // Unlike the main client, this one may read encoded Redis values.
  TRY_ASSIGN(const auto cluster, tool.another_client({.deadline = timeout}));
  TRY_ASSIGN(const size_t dimensions, add_point(tool, flags, keys));
  const auto send = [&](size_t i, client::Done<model::GetReply> done) {
    cluster->get(flags.table, keys[i], {.level = level, .timeout = timeout}, std::move(done));
  };
  std::optional<std::string> found;
  const auto take = [&](size_t i, const base::Result<model::GetReply>& reply) -> base::Status {
    if (!reply) return reply.error().code == base::Code::not_found ? base::ok() : base::fail(reply.error());
    const auto [point, name] = model::split_point_key(dimensions, keys[i]);
    found = name;
    return base::fail(base::Code::exists, "the key exists");
  };
  const auto status = pipeline<model::GetReply>(tool.loop(), timeout, keys.size(), send, take);
  if (!found) TRY(status);
  return found;
}

}  // namespace

base::Result<std::vector<std::string>> read_keys_to_delete(Tool& tool, const DeleteFlags& flags) {
  std::vector<std::string> others;
  const auto note = [&](std::string_view text) {
    if (auto other = other_reading(text, flags)) others.push_back(std::move(*other));
  };
  TRY_ASSIGN(auto keys, read_keys(flags.keys, flags, note));
  if (others.empty()) return keys;
  std::vector<std::string_view> listed(keys.begin(), keys.end());
  std::ranges::sort(listed);
  std::erase_if(others, [&](std::string_view other) { return std::ranges::binary_search(listed, other); });

  const auto lookup = first_existing_key(tool, flags, std::move(others));
  if (!lookup) {  // a delete can succeed where a read cannot
    tool.report(lookup.error().code,
                "warning: cannot check whether %XX is an escape or part of a key: " + lookup.error().text);
    return keys;
  }
  const auto& found = *lookup;
  if (!found) return keys;
  const auto problem =
      flags.literal ? "--literal does not select the binary key " + base::escape(*found) +
                          "; list the keys with partc scan -o name and omit --literal"
                    : "the key " + base::excerpt(*found) +
                          " exists as written, but %XX is read as an escape; use --literal for keys from JSON or TSV "
                          "output, or --escaped to confirm";
  if (!flags.literal && std::ranges::count(flags.keys, "-") != 0)
    return base::fail(base::Code::usage, "nothing was deleted: " + problem);
  tool.report(base::Code::usage, "warning: " + problem);
  return keys;
}

}  // namespace cantle::partc
