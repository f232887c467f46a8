#include "cmd/zkctl/page/status_page.h"

#include <absl/strings/str_join.h>

#include <algorithm>
#include <array>
#include <set>

#include "cmd/zkctl/hosts/host_groups.h"
#include "cmd/zkctl/hosts/tolerance.h"
#include "cmd/zkctl/overview.h"
#include "cmd/zkctl/page/html.h"
#include "cmd/zkctl/page/style.h"
#include "cmd/zkctl/page/units.h"
#include "lib/common/base/utc_text.h"
#include "lib/common/model/key_mapping.h"

namespace cantle::zkctl {
namespace {

constexpr size_t kExpandedRowsMax = 16;  // a healthy table with more partitions starts collapsed

using Number = std::optional<uint64_t>;  // nothing: unknown

enum class Tone : uint8_t { good, busy, warn, bad };

std::string tone_class(Tone tone) { return std::array{"good", "busy", "warn", "bad"}[static_cast<size_t>(tone)]; }
Html tag(const char* name, const Html& content, Html::Attributes attributes = {}) {
  return Html::element(name, content, attributes);
}
Html badge(Tone tone, const Html& text) { return tag("span", text, {{"class", "badge " + tone_class(tone)}}); }
Html section(const Html& title, const Html& content) { return tag("section", tag("h2", title) + content); }

std::string number_text(Number number) {
  if (!number) return "–";
  auto text = std::to_string(*number);
  for (size_t end = text.size(); end > 3; end -= 3) text.insert(end - 3, 1, ',');
  return text;
}

// An HTML table. The columns from `first_number` on are right-aligned.
class Grid {
 public:
  explicit Grid(const std::vector<Html>& headings, size_t first_number = SIZE_MAX)
      : columns_(headings.size()), first_number_(first_number), head_(line("th", headings)) {}

  void row(const std::vector<Html>& cells) {
    body_ += line("td", cells);
    rows_++;
  }
  bool full() const { return rows_ >= kPageRowsMax; }
  Html finish(size_t total) const {
    auto html = tag("div", tag("table", tag("thead", head_) + tag("tbody", body_)), {{"class", "scroll"}});
    if (total > rows_) html += tag("p", "Showing " + number_text(rows_) + " of " + number_text(total) + ".");
    return html;
  }

 private:
  Html line(const char* name, std::vector<Html> cells) const {
    cells.resize(columns_);
    Html html;
    for (size_t i = 0; i < columns_; i++)
      html += i < first_number_ ? tag(name, cells[i]) : tag(name, cells[i], {{"class", "number"}});
    return tag("tr", html);
  }

  size_t columns_, first_number_, rows_ = 0;
  Html head_, body_;
};

void add_partd_cells(std::vector<Html>& cells, const model::StatusReply& status) {
  uint64_t replicas = 0, leaders = 0;
  for (const auto& table : status.tables)
    for (const auto& replica : table.partitions) {
      replicas++;
      leaders += replica.role == "leader" ? 1 : 0;
    }
  cells.insert(cells.end(),
               {status.pusher == "missing" ? badge(Tone::warn, status.pusher) : Html(status.pusher),
                number_text(replicas), number_text(leaders), bytes_text(status_count(status, "index_bytes")),
                bytes_text(status_count(status, "disk_free_bytes")), period_text(status.uptime_ms)});
}

Html servers_section(const Overview& o) {
  if (o.nodes.empty()) return section("Servers", tag("p", "No server has joined the cluster."));
  Grid grid(
      {"Server", "Role", "State", "Rack", "Address", "replpush", "Replicas", "Leaders", "Index", "Disk free", "Uptime"},
      6);
  for (const auto& [id, node] : o.nodes) {
    const std::string state = server_state(o, node);
    const bool expected = state == "catching up" || state == "rejoining" || state == "dead" || state == "removed";
    const auto tone = state == "live" ? Tone::good : expected ? Tone::warn : Tone::bad;
    std::vector<Html> cells{tag("b", id.name), is_partd(node) ? "partd" : "mdserver", badge(tone, state),
                            node.info ? node.info->rack : "", node.active ? node.active->tcp : ""};
    if (const auto it = o.partds.find(id); it != o.partds.end() && it->second) add_partd_cells(cells, *it->second);
    grid.row(cells);
  }
  return section("Servers", grid.finish(o.nodes.size()));
}

Html gateways_section(const Overview& o) {
  const auto gateways = list_gateways(o);
  if (gateways.empty()) return {};
  Grid grid({"Program", "Host", "Address"});
  for (const auto& gateway : gateways) grid.row({tag("b", gateway.program), gateway.host, gateway.address});
  return section("Gateways", grid.finish(gateways.size()));
}

Html problems_section(const Overview& o) {
  Html sections;
  for (const auto& [host, causes] : group_problems(o)) {
    Html items;
    for (const auto& [problem, effects, tables] : causes) {
      auto lines = tag("p", problem.text);
      for (const auto& effect : effects) lines += tag("p", effect);
      items += tag("li", problem.text_has_fix() ? Html(problem.text) : lines + tag("p", "fix: " + problem.fix));
    }
    sections += section(host.empty() ? "Problems" : "Problems on host " + host, tag("ul", items));
  }
  return sections;
}

Html hosts_section(const Overview& o) {
  const auto all = summarize_hosts(o);
  if (all.size() < 2) return {};
  Grid grid({"Host", "State", "Processes"});
  for (const auto& [name, host] : all) {
    const std::string state = host.state();
    const auto tone = state == "up" ? Tone::good : state == "down" ? Tone::bad : Tone::warn;
    grid.row({tag("b", name), badge(tone, state), absl::StrJoin(host.processes, ", ")});
  }
  const auto racks = o.tolerance.racks.empty() ? "" : " It " + rack_tolerance_text(o.tolerance) + ".";
  return section("Hosts",
                 tag("p", "The cluster " + tolerance_text(o.tolerance) + "." + racks) + grid.finish(all.size()));
}

Html conditions_section(const Overview& o) {
  if (o.conditions.empty()) return {};
  Grid grid({"Condition", "Server", "Table", "Partition", "Description", "Fix"});
  for (const auto& [server, p] : o.conditions)
    if (!grid.full())
      grid.row({badge(Tone::bad, p.kind), server.name, p.table,
                p.partition.none() ? "" : to_string(p.partition).substr(0, 8), p.text, p.fix});
  return section("Conditions", grid.finish(o.conditions.size()));
}

Html operations_section(const Overview& o) {
  if (o.operations.empty()) return {};
  Grid grid({"Operation", "Table", "Region", "Detail", "Phase", "ID", "Run by"});
  for (const auto& op : o.operations)
    if (!grid.full())
      grid.row({badge(Tone::busy, op.what), op.table, to_string(op.region), tag("code", op.detail), op.phase,
                tag("code", to_string(op.attempt)), op.driver});
  return section("Running operations", grid.finish(o.operations.size()));
}

// What the servers report about their replicas.
struct ReplicaReports {
  explicit ReplicaReports(const Overview& o) {
    for (const auto& condition : o.conditions) with_condition.insert(condition.problem.partition);
    for (const auto& [id, status] : o.partds) {
      if (!status) continue;
      for (const auto& table : status->tables)
        for (const auto& replica : table.partitions) {
          replicas[replica.assignment] = &replica;
          lag = std::max(lag, replica.lag);
        }
    }
  }
  std::map<model::AssignmentId, const model::StatusPartition*> replicas;
  std::set<model::PartitionId> with_condition;
  Number lag;
};

struct PartitionRow {
  const model::Partition* partition = nullptr;
  Tone tone = Tone::good;
  std::string state;
  Html replicas;
  Number lag, records, bytes;  // the largest that a replica reports
};

std::pair<Tone, std::string> partition_state(const model::Partition& p, const Reach& reach,
                                             const ReplicaReports& reports) {
  if (reach.none()) return {Tone::bad, "unavailable"};
  if (reach.below_majority()) return {Tone::bad, reach.lacks_only_leader() ? "no leader" : "no majority"};
  if (reach.missing > 0) return {Tone::warn, "short of replicas"};
  if (reports.with_condition.contains(p.id)) return {Tone::warn, "degraded"};
  if (p.state != model::PartitionState::active) return {Tone::busy, std::string(name_of(p.state))};
  if (!p.moves.empty()) return {Tone::busy, "moving"};
  return {Tone::good, "healthy"};
}

PartitionRow partition_row(const model::Partition& p, const Reach& reach, const ReplicaReports& reports) {
  PartitionRow row;
  row.partition = &p;
  std::tie(row.tone, row.state) = partition_state(p, reach, reports);
  for (const auto& assignment : p.assignments) {
    const auto& name = assignment.server.name;
    const auto found = reports.replicas.find(assignment.id);
    if (found == reports.replicas.end()) {
      row.replicas += badge(Tone::bad, name + " missing") + " ";
      continue;
    }
    const auto& replica = *found->second;
    if (replica.state == "serving")
      row.replicas += badge(Tone::good, name + (assignment.server == reach.leader ? " leader" : "")) + " ";
    else
      row.replicas +=
          badge(model::answers_reads(assignment.state) ? Tone::warn : Tone::busy, name + " " + replica.state) + " ";
    row.lag = std::max(row.lag, replica.lag);
    row.records = std::max(row.records, replica.records);
    row.bytes = std::max(row.bytes, replica.bytes);
  }
  return row;
}

Html partition_list(const model::Metadata& map, std::vector<PartitionRow> rows, bool healthy) {
  const bool too_many = rows.size() > kPageRowsMax;
  if (too_many)
    std::stable_sort(rows.begin(), rows.end(),
                     [](const auto& a, const auto& b) { return std::tie(a.tone, a.lag) > std::tie(b.tone, b.lag); });
  Grid grid({"Region", "ID", "Keys", "State", "Replicas", "Lag (entries)", "Records", "Size"}, 5);
  Html strip;
  for (const auto& row : rows) {
    if (grid.full()) break;
    const auto& p = *row.partition;
    strip += tag("span", {},
                 {{"class", tone_class(row.tone)}, {"title", "Region " + to_string(p.region) + ": " + row.state}});
    grid.row({to_string(p.region), to_string(p.id).substr(0, 8),
              tag("code", model::key_mapping(map).describe(p.interval)), badge(row.tone, row.state), row.replicas,
              number_text(row.lag), number_text(row.records), bytes_text(row.bytes)});
  }
  const auto list =
      tag("summary", too_many ? "Partitions, least healthy first" : "Partitions") + grid.finish(rows.size());
  return tag("div", strip, {{"class", "strip"}, {"aria-hidden", "true"}}) +
         (healthy && rows.size() > kExpandedRowsMax ? tag("details", list) : tag("details", list, {{"open", ""}}));
}

Html table_section(const TableSummary& t, const ReplicaReports& reports) {
  const std::string state = table_state(t);
  const auto tone = state == "healthy" || state == "standby" ? Tone::good
                    : state == "dropped"                     ? Tone::busy
                    : t.map && t.short_of_majority == 0      ? Tone::warn
                                                             : Tone::bad;
  const auto title = "Table " + (t.entry.name.empty() ? t.entry.distribution : t.entry.name) + " " + badge(tone, state);
  if (!t.map) return section(title, tag("p", t.entry.damage + t.error));
  std::vector<PartitionRow> rows;
  for (const auto& p : t.map->partitions) rows.push_back(partition_row(p, t.reach.at(rows.size()), reports));
  const auto facts = std::string(t.map->replication == model::Replication::quorum ? "Quorum" : "Push") +
                     " replication · replicas: " + number_text(t.map->replicas) +
                     " · partitions: " + number_text(rows.size()) + " · map version: " + to_string(t.map->txnseq);
  return section(title, tag("p", facts) + partition_list(*t.map, std::move(rows), tone == Tone::good));
}

Html totals(const Overview& o, const ReplicaReports& reports) {
  uint64_t live = 0, partitions = 0, with_majority = 0;
  for (const auto& [id, node] : o.nodes) live += std::string_view(server_state(o, node)) == "live" ? 1 : 0;
  for (const auto& t : o.tables) {
    partitions += t.reach.size();
    with_majority += t.reach.size() - t.short_of_majority;
  }
  const auto tile = [](const char* name, const Html& value) { return tag("div", tag("dt", name) + tag("dd", value)); };
  return tag("dl",
             tile("Servers live", number_text(live) + " of " + number_text(o.nodes.size())) +
                 tile("Host failures tolerated", number_text(o.tolerance.tolerated)) +
                 tile("Tables", number_text(o.tables.size())) +
                 tile("Partitions with a majority", number_text(with_majority) + " of " + number_text(partitions)) +
                 tile("Largest lag (entries)", number_text(reports.lag)) +
                 tile("Running operations", number_text(o.operations.size())));
}

}  // namespace

std::string status_page(const Overview& overview, const std::string& cluster, base::WallMs now) {
  const ReplicaReports reports(overview);
  size_t problems = 0;
  for (const auto& [host, causes] : group_problems(overview)) problems += causes.size();
  const auto verdict = problems == 0 ? "healthy" : number_text(problems) + (problems == 1 ? " problem" : " problems");
  const auto header = tag("h1", "Cluster " + cluster + " " + badge(problems == 0 ? Tone::good : Tone::bad, verdict)) +
                      tag("p", "Generated " + base::utc_text(now, "%F %T UTC") + " · format " +
                                   std::to_string(overview.format.format) + " · " + to_string(overview.format.cluster));
  auto content = totals(overview, reports) + problems_section(overview) + conditions_section(overview) +
                 operations_section(overview) + hosts_section(overview) + servers_section(overview) +
                 gateways_section(overview);
  for (const auto& table : overview.tables) content += table_section(table, reports);
  if (overview.tables.empty()) content += section("Tables", tag("p", "No tables. Create one with zkctl table create."));
  const auto page = tag("title", cluster + ": " + verdict) + tag("body", tag("header", header) + tag("main", content));
  return kPageHead + page.markup() + "</html>";
}

}  // namespace cantle::zkctl
