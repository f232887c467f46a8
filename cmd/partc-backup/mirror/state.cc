#include "cmd/partc-backup/mirror/state.h"

#include <absl/strings/str_join.h>

#include <sstream>

#include "cmd/partc-backup/backup/manifest.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/newer_format.h"
#include "lib/common/base/text.h"
#include "lib/common/coord/layout.h"

namespace cantle::mirror {
namespace {

constexpr uint64_t kStateFormat = 1;
constexpr std::array<const char*, 2> kSitePrefixes{"first_", "second_"};

base::Result<std::set<std::string>> split_names(std::string_view text) {
  std::set<std::string> names;
  while (!text.empty()) {
    const auto name = base::take_until(text, ' ');
    TRY(model::validate_table_name(name));
    names.emplace(name);
  }
  return names;
}

}  // namespace

std::string describe(const Site& site) { return site.cluster + " at " + site.coord; }

std::string state_text(const State& state) {
  coord::Lines lines;
  lines.add("cantle-mirror", kStateFormat);
  for (size_t i = 0; i < state.sites.size(); i++) {
    const auto& site = state.sites[i];
    const std::string prefix = kSitePrefixes[i];
    lines.add(prefix + "coord", base::escape(site.coord)).add(prefix + "cluster", base::escape(site.cluster));
    lines.add(prefix + "token_file", base::escape(site.token_file)).add(prefix + "uuid", to_string(site.uuid));
    lines.add(prefix + "tls_ca", base::escape(site.tls_ca)).add(prefix + "tls_cert", base::escape(site.tls_cert));
    lines.add(prefix + "tls_key", base::escape(site.tls_key));
  }
  lines.add("generation", state.roles.generation).add("phase", to_string(state.roles.phase));
  lines.add("selected", absl::StrJoin(state.selected, " ")).add("tables", absl::StrJoin(state.tables, " "));
  lines.add("failback_to", state.roles.failback_to).add("unreported", uint64_t{state.roles.unreported});
  lines.add("old_primary_fenced", uint64_t{state.old_primary_fenced}).add("lost_records", state.lost_records);
  std::set<std::string> unpromoted;
  for (const auto& table : state.unpromoted) unpromoted.insert(to_string(table));
  lines.add("switched_ms", state.switched_ms).add("unpromoted", absl::StrJoin(unpromoted, " "));
  return backup::with_checksum(lines.text());
}

base::Result<State> parse_state(std::string_view text) {
  TRY_ASSIGN(const auto body, backup::without_checksum(text));
  const auto lines = coord::Lines::parse(body);
  TRY_ASSIGN(const auto format, lines.need_number("cantle-mirror"));
  if (format != kStateFormat) return base::fail(base::newer_format("the mirror's state", format, kStateFormat));
  State state;
  for (size_t i = 0; i < state.sites.size(); i++) {
    auto& site = state.sites[i];
    const std::string prefix = kSitePrefixes[i];
    TRY_ASSIGN(site.coord, base::unescape(lines.get(prefix + "coord")));
    TRY_ASSIGN(site.cluster, base::unescape(lines.get(prefix + "cluster")));
    TRY_ASSIGN(site.token_file, base::unescape(lines.get(prefix + "token_file")));
    TRY_ASSIGN(site.uuid, model::parse_id<model::ClusterUuid>(lines.get(prefix + "uuid")));
    TRY_ASSIGN(site.tls_ca, base::unescape(lines.get(prefix + "tls_ca")));
    TRY_ASSIGN(site.tls_cert, base::unescape(lines.get(prefix + "tls_cert")));
    TRY_ASSIGN(site.tls_key, base::unescape(lines.get(prefix + "tls_key")));
  }
  TRY_ASSIGN(state.roles.generation, lines.need_number("generation"));
  TRY_ASSIGN(state.roles.phase, proto::mirror::parse_phase(lines.get("phase")));
  TRY_ASSIGN(state.selected, split_names(lines.get("selected")));
  TRY_ASSIGN(state.tables, split_names(lines.get("tables")));
  if (lines.get("failback_to").empty()) return state;  // written by release 0.5
  TRY_ASSIGN(state.roles.failback_to, lines.need_number("failback_to"));
  TRY_ASSIGN(state.lost_records, lines.need_number("lost_records"));
  state.roles.unreported = lines.get("unreported") == "1";
  state.old_primary_fenced = lines.get("old_primary_fenced") == "1";
  if (lines.get("switched_ms").empty()) return state;
  TRY_ASSIGN(state.switched_ms, lines.need_number("switched_ms"));
  std::istringstream unpromoted{std::string(lines.get("unpromoted"))};
  for (std::string word; unpromoted >> word;) {
    TRY_ASSIGN(const auto table, model::parse_id<model::TableUuid>(word));
    state.unpromoted.insert(table);
  }
  return state;
}

}  // namespace cantle::mirror
