#include "lib/control/coord/dir_marker.h"

#include <sstream>

#include "lib/common/base/text.h"

namespace cantle::coord {
namespace {

std::string server_words(const std::set<model::ServerId>& ids) { return model::join({ids.begin(), ids.end()}, " "); }

std::set<model::ServerId> parse_server_words(const std::string& text) {
  std::set<model::ServerId> servers;
  for (const auto name : base::split_nonempty(text, ' ')) servers.insert({std::string(name)});
  return servers;
}

}  // namespace

void DirMarker::record(const DirRun& run) {
  if (!runs.empty() && runs.back().id == run.id) runs.pop_back();
  runs.push_back(run);
  if (runs.size() > kRunsMax) runs.erase(runs.begin());
}

std::string marker_path(const Layout& layout, model::ServerNumber number) {
  const auto digits = std::to_string(number.value);
  return layout.arrival_prefix() + std::string(10 - digits.size(), '0') + digits + "/generation";
}

std::string marker_text(const DirMarker& marker) {
  Lines lines;
  lines.add("generation", marker.generation.count).add("nonce", marker.generation.nonce);
  lines.add("incarnation", marker.incarnation.value);
  if (marker.version_ms != 0) lines.add("version-ms", marker.version_ms);
  std::string runs;
  for (const auto& run : marker.runs)
    runs += (runs.empty() ? "" : " ") + std::to_string(run.id) + " " + std::to_string(run.sequence);
  if (!runs.empty()) lines.add("runs", runs);
  if (marker.waiting.empty()) return lines.text();
  lines.add("stale-generation", marker.stale.count).add("stale-nonce", marker.stale.nonce);
  lines.add("waiting", marker.waiting);
  if (!marker.missing.empty()) lines.add("missing", server_words(marker.missing));
  if (!marker.accepted.empty()) lines.add("accepted", server_words(marker.accepted));
  return lines.text();
}

base::Result<DirMarker> parse_marker(std::string_view text) {
  const auto lines = Lines::parse(text);
  DirMarker marker;
  TRY_ASSIGN(marker.generation.count, lines.need_number("generation"));
  TRY_ASSIGN(marker.generation.nonce, lines.need_number("nonce"));
  TRY_ASSIGN(marker.incarnation.value, lines.need_number("incarnation"));
  TRY_ASSIGN(marker.stale.count, lines.number_or("stale-generation", 0));
  TRY_ASSIGN(marker.stale.nonce, lines.number_or("stale-nonce", 0));
  TRY_ASSIGN(marker.version_ms, lines.number_or("version-ms", 0));
  marker.waiting = lines.get("waiting");
  marker.missing = parse_server_words(lines.get("missing"));
  marker.accepted = parse_server_words(lines.get("accepted"));
  std::istringstream runs(lines.get("runs"));
  for (DirRun run; runs >> run.id >> run.sequence;) marker.record(run);
  return marker;
}

}  // namespace cantle::coord
