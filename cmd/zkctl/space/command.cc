#include "cmd/zkctl/space/command.h"

#include <absl/strings/str_join.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <map>
#include <utility>
#include <vector>

#include "cmd/zkctl/page/units.h"
#include "cmd/zkctl/poll.h"
#include "cmd/zkctl/reach.h"
#include "cmd/zkctl/space/report.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/exit.h"
#include "lib/common/daemon/json.h"
#include "lib/common/daemon/output.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::zkctl::space {
namespace {

using Reports = std::map<model::ServerId, base::Result<Report>>;

constexpr size_t kTablesNamedMax = 4;

struct Column {
  std::string_view name;
  Figure Report::*figure;
};
constexpr std::array<Column, 9> kColumns{{{"index_bytes", &Report::index_bytes},
                                          {"free_page_bytes", &Report::free_page_bytes},
                                          {"journal_bytes", &Report::journal_bytes},
                                          {"trash_file_bytes", &Report::trash_file_bytes},
                                          {"disk_free_bytes", &Report::disk_free_bytes},
                                          {"records", &Report::records},
                                          {"live_logical_bytes", &Report::live_logical_bytes},
                                          {"tombstones", &Report::tombstones},
                                          {"trash_logical_bytes", &Report::trash_logical_bytes}}};

// Fetches each map once, and all of them within one timeout.
auto map_cache(Tool& tool, base::Duration timeout) {
  return [&tool, deadline = tool.loop().refresh_now() + timeout,
          maps = std::map<std::string, client::MdClient::MapPtr>()](const std::string& table) mutable {
    const auto [it, first] = maps.try_emplace(table);
    if (first && tool.loop().refresh_now() < deadline)
      it->second = tool.map(table, deadline - tool.loop().now()).value_or(nullptr);
    return it->second;
  };
}

Reports gather_reports(Tool& tool, const Nodes& nodes, const std::string& only, base::Duration timeout) {
  Reports reports;
  ClusterFacts cluster;
  Partds statuses;
  std::map<model::ServerId, base::Result<model::StorageUsage>> usages;
  {
    Poll poll(tool, timeout);
    for (const auto& [id, node] : nodes) {
      if (!node.live()) cluster.down.insert(id);
      if (!is_partd(node) || (only.empty() ? node.dead() : id.name != only)) continue;
      reports.emplace(id, base::fail(base::Code::unavailable, "not registered"));
      if (!node.live()) continue;
      poll.ask(node, kRpc.status, wire::encode(model::StatusRequest{}), statuses);
      poll.ask(node, kRpc.storage_usage, model::NoFields{}, usages);
    }
    poll.wait();
  }
  for (const auto& [id, status] : statuses)
    if (!status && status.error().code != base::Code::denied) cluster.down.insert(id);
  cluster.map = map_cache(tool, timeout);
  for (const auto& [id, status] : statuses) {
    const auto& usage = usages.at(id);
    if (status && usage)
      reports.at(id) = make_report(*status, *usage, cluster);
    else
      reports.at(id) = base::fail(status ? usage.error() : status.error());
  }
  return reports;
}

daemon::JsonValue holds_json(const std::vector<Hold>& holds) {
  daemon::Json json;
  json.array();
  for (const auto& hold : holds) {
    json.object().member("space", hold.space).member("reason", hold.reason).texts("tables", hold.tables);
    json.member("text", hold.text).member("fix", hold.fix).end();
  }
  return {json.end().str()};
}

void print_rows(daemon::Format format, const Reports& reports) {
  std::vector<std::string> names{"server"};
  for (const auto& column : kColumns) names.emplace_back(column.name);
  names.insert(names.end(), {"exact", "holds", "error"});
  daemon::Printer out(format, names);
  const daemon::Cell unknown = daemon::Missing{};
  for (const auto& [id, result] : reports) {
    const auto report = result.value_or(Report{});
    std::vector<daemon::Cell> cells{id.name};
    for (const auto& column : kColumns) cells.push_back(report.*column.figure ? *(report.*column.figure) : unknown);
    cells.insert(cells.end(), {report.exact, holds_json(report.holds), result ? unknown : result.error().text});
    out.row(std::move(cells));
  }
}

std::string tables_text(const std::set<std::string>& tables) {
  if (tables.empty()) return "";
  const size_t named = std::min(tables.size(), kTablesNamedMax);
  return " (" + absl::StrJoin(tables.begin(), std::next(tables.begin(), static_cast<int>(named)), ", ") +
         (named < tables.size() ? " and " + std::to_string(tables.size() - named) + " more)" : ")");
}

void print_text(const std::string& server, const Report& r) {
  const auto line = [](const std::string& text) { daemon::print_line(base::printable(text)); };
  const auto size = [](Figure bytes) { return bytes ? bytes_text(bytes) : "unknown"; };
  const auto holds = [&](std::string_view space) {
    for (const auto& hold : r.holds) {
      if (hold.space != space) continue;
      line("      held: " + hold.text + tables_text(hold.tables));
      line("      fix:  " + hold.fix);
    }
  };
  line(server + ": " + size(r.disk_free_bytes) + " free on disk");
  line("  index         " + size(r.index_bytes) + " stored" +
       (r.records && !r.exact ? "; its contents are still being counted" : ""));
  if (r.records) line("    records     " + std::to_string(*r.records) + ", " + size(r.live_logical_bytes) + " logical");
  holds("records");
  if (r.tombstones) line("    tombstones  " + std::to_string(*r.tombstones));
  holds("tombstones");
  if (r.trash_logical_bytes) line("    trash       " + size(r.trash_logical_bytes) + " logical");
  line("  trash files   " + size(r.trash_file_bytes));
  holds("trash");
  line("  free pages    " + size(r.free_page_bytes));
  holds("free-pages");
  line("  journal       " + size(r.journal_bytes));
  holds("journal");
}

}  // namespace

base::Result<int> node_space(Tool& tool, const SpaceFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto nodes, tool.nodes());
  const auto reports = gather_reports(tool, nodes, flags.server, timeout);
  if (reports.empty() && !flags.server.empty())
    return base::fail(base::Code::not_found, "no partition server " + flags.server + "; see zkctl node list");
  const bool text = tool.format() == daemon::Format::table;
  if (!text) print_rows(tool.format(), reports);
  base::Error failed(base::Code::unavailable, "");
  for (const auto& [id, report] : reports) {
    if (report && text) print_text(id.name, *report);
    if (report) continue;
    if (report.error().code == base::Code::denied) failed.code = base::Code::denied;
    failed.text += (failed.text.empty() ? "server " : "; server ") + id.name + ": " + report.error().text;
  }
  if (!failed.text.empty()) return base::fail(failed);
  return daemon::kExitDone;
}

void add_space_verb(cli::App& app, Verbs& verbs, SpaceFlags& f) {
  auto* sub = verbs.add(app.get_subcommand("node"), "space", "Show what uses disk space and why it is not freed", f,
                        node_space);
  sub->add_option("id", f.server, "Partition server; default: all");
  add_timeout(sub, f.timeout);
  sub->footer("example: zkctl node space p1");
}

}  // namespace cantle::zkctl::space
