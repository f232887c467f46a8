#include "cmd/routegen/svg.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdio>
#include <map>
#include <sstream>
#include <utility>
#include <vector>

#include "cmd/routegen/plan_file.h"
#include "lib/common/base/bytes.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/space/box.h"

namespace cantle::routegen {
namespace {

constexpr double kMargin = 20, kGridLeft = 250, kGridWidth = 768, kGridTop = 100, kRowPitch = 40, kRowHeight = 32;
constexpr double kReplicasColumn = 1140, kLeadersColumn = 1260;
constexpr size_t kColumnsMax = 256;  // more partitions share columns, drawn as stacked bars

enum Role : uint8_t { kLeader, kReplica, kIncomingLeader, kIncoming, kOutgoing, kRoles };
constexpr std::array<const char*, kRoles> kColours{"#08519c", "#9ecae1", "#00682f", "#7fcf9a", "#e69f00"};
constexpr std::array<const char*, kRoles> kRoleNames{"preferred leader", "replica", "incoming leader", "incoming",
                                                     "outgoing"};
constexpr const char* kMuted = R"(fill="#555" font-size="12")";
constexpr const char* kRightAligned = R"(text-anchor="end")";

// The areas that the partitions of a two-dimensional table cover are sampled on a square grid.
constexpr int kPlaneCells = 384;  // per side

struct Viewport {
  model::Point low, high;
};

// The finite bounds of `box`, which may be null. Other bounds leave a margin around the table's split points.
Viewport viewport_of(const model::Metadata& map, const model::Box* box) {
  constexpr double kFarthest = 1e300;  // leaves room for the margin
  Viewport view;
  for (size_t axis = 0; axis < 2; axis++) {
    const double from = box != nullptr ? box->low()[axis] : -HUGE_VAL,
                 to = box != nullptr ? box->high()[axis] : HUGE_VAL;
    std::vector<double> marks{from, to};
    for (const auto& p : map.partitions)
      if (const auto point = model::split_point_key(2, p.interval.begin).point; !point.empty())
        marks.push_back(point[axis]);
    std::erase_if(marks, [](double x) { return std::isnan(x) || std::abs(x) > kFarthest; });
    if (marks.empty()) marks.push_back(0);
    const auto [least, most] = std::ranges::minmax(marks);
    const double margin = most > least ? (most - least) / 4 : std::max(1.0, std::abs(most));
    view.low.push_back(std::isfinite(from) ? from : std::floor(least - margin));
    view.high.push_back(std::isfinite(to) ? to : std::ceil(most + margin));
  }
  return view;
}

// A rectangle of cells in one partition. Row 0 is at the top.
struct Tile {
  const model::Partition* partition = nullptr;
  int column = 0, row = 0, width = 0, height = 0;
};

std::vector<Tile> tile_plane(const model::Metadata& map, const Viewport& view) {
  const auto partition_at = [&](int column, int row) {
    return map.find(model::point_code(std::array{std::lerp(view.low[0], view.high[0], (column + 0.5) / kPlaneCells),
                                                 std::lerp(view.high[1], view.low[1], (row + 0.5) / kPlaneCells)}));
  };
  std::vector<Tile> tiles;
  std::map<std::pair<int, int>, size_t> latest;  // by first column and width
  for (int row = 0; row < kPlaneCells; row++)
    for (int column = 0; column < kPlaneCells;) {
      Tile run{partition_at(column, row), column, row, 1, 1};
      while (++column < kPlaneCells && partition_at(column, row) == run.partition) run.width++;
      auto& above = latest.try_emplace({run.column, run.width}, tiles.size()).first->second;
      if (above < tiles.size() && tiles[above].partition == run.partition &&
          tiles[above].row + tiles[above].height == row) {
        tiles[above].height++;
      } else {
        above = tiles.size();
        tiles.push_back(run);
      }
    }
  return tiles;
}

class Canvas {
 public:
  Canvas(double width, double height) {
    out_ << R"(<svg xmlns="http://www.w3.org/2000/svg" font-family="sans-serif" font-size="14" width=")" << width
         << R"(" height=")" << height << R"(" viewBox="0 0 )" << width << ' ' << height << "\">\n";
    rect(0, 0, width, height, "#fff");
  }
  void rect(double x, double y, double width, double height, const char* colour) {
    out_ << "<rect x=\"" << x << "\" y=\"" << y << "\" width=\"" << width << "\" height=\"" << height << "\" fill=\""
         << colour << "\" shape-rendering=\"crispEdges\"/>\n";
  }
  void text(double x, double y, std::string_view words, const char* style = "") {
    out_ << "<text x=\"" << x << "\" y=\"" << y << "\" " << style << '>';
    for (const char c : words) {
      if (c == '<' || c == '>' || c == '&')
        out_ << "&#" << int{c} << ';';
      else
        out_ << c;
    }
    out_ << "</text>\n";
  }
  std::string finish() const { return out_.str() + "</svg>"; }

 private:
  std::ostringstream out_;
};

struct Grid {
  std::vector<int> partitions;                                             // per column
  std::map<model::ServerId, std::vector<std::array<int, kRoles>>> counts;  // per server and column
};

Grid count_roles(const model::Metadata& map, const route::TablePlan& plan) {
  Grid grid;
  grid.partitions.resize(std::min(map.partitions.size(), kColumnsMax));
  for (const auto& load : plan.servers) grid.counts[load.server.id].resize(grid.partitions.size());
  std::map<model::Region, const route::Change*> changes;
  for (const auto& change : plan.changes) changes[change.region] = &change;
  size_t i = 0;
  for (const auto& p : map.partitions) {
    const size_t column = i++ * grid.partitions.size() / map.partitions.size();
    ++grid.partitions[column];
    const auto now = model::settled_servers(p);
    const auto* change = changes[p.region];
    const auto& target = change ? change->to : now;
    const auto leader = change ? change->to_leader : route::preferred_among(map, p, now);
    for (const auto& id : now)
      if (std::count(target.begin(), target.end(), id) == 0) ++grid.counts.at(id)[column][kOutgoing];
    for (const auto& id : target) {
      const bool held = std::count(now.begin(), now.end(), id) > 0;
      ++grid.counts.at(id)[column][id == leader ? (held ? kLeader : kIncomingLeader) : (held ? kReplica : kIncoming)];
    }
  }
  return grid;
}

// Printable ASCII that fits the label column.
std::string label(std::string_view name, size_t most) {
  const auto text = base::escape(name);
  return text.size() <= most ? text : text.substr(0, most / 2) + "…" + text.substr(text.size() - most / 2 + 1);
}

std::string before_after(int64_t before, int64_t after) {
  return std::to_string(before) + (before == after ? "" : " → " + std::to_string(after));
}

void draw_row(Canvas& canvas, double y, const route::Server& server, const Grid& grid) {
  const std::string state(state_name(server));
  canvas.text(kMargin, y + 13,
              state == "live" ? label(server.id.name, 22) : label(server.id.name, 12) + " (" + state + ")",
              R"(font-weight="bold")");
  canvas.text(
      kMargin, y + 29,
      "weight " + std::to_string(server.weight) + (server.rack.empty() ? "" : ", rack " + label(server.rack, 14)),
      kMuted);
  canvas.rect(kGridLeft, y, kGridWidth, kRowHeight, "#f2f2f2");
  const double pitch = kGridWidth / static_cast<double>(grid.partitions.size());
  for (size_t column = 0; column < grid.partitions.size(); ++column) {
    double top = y + kRowHeight;
    for (size_t role = 0; role < kRoles; ++role) {
      const double height = kRowHeight * grid.counts.at(server.id)[column][role] / grid.partitions[column];
      top -= height;
      if (height > 0)
        canvas.rect(kGridLeft + pitch * static_cast<double>(column), top, pitch - (pitch >= 6 ? 1 : 0), height,
                    kColours[role]);
    }
  }
}

std::string axis_label(const Viewport& view, size_t axis, double share) {
  std::array<char, 32> text{};
  std::snprintf(text.data(), text.size(), "%.7g", std::lerp(view.low[axis], view.high[axis], share));
  return text.data();
}

// The plane of a two-dimensional table, with each region's number and servers in its largest rectangle.
void draw_plane(Canvas& canvas, double top, const model::Metadata& map, const Viewport& view) {
  constexpr double kCell = kGridWidth / kPlaneCells;
  constexpr const char* kCentred = R"(text-anchor="middle" font-size="12")";
  canvas.text(kGridLeft, top - 10, "regions and their current servers: first coordinate across, second up");
  // Steps of the golden angle give partitions that are close in key order distinct hues.
  std::map<model::Region, std::string> colours;
  for (const auto& p : map.partitions)
    colours.emplace(p.region, "hsl(" + std::to_string((205 + (137 * colours.size())) % 360) + ",55%,78%)");
  std::map<model::Region, Tile> largest;
  for (const auto& t : tile_plane(map, view)) {
    canvas.rect(kGridLeft + (kCell * t.column), top + (kCell * t.row), kCell * t.width, kCell * t.height,
                colours[t.partition->region].c_str());
    auto& best = largest[t.partition->region];
    if (std::min(t.width, 2 * t.height) > std::min(best.width, 2 * best.height)) best = t;
  }
  for (const auto& [region, t] : largest) {
    const auto servers = join(model::settled_servers(*t.partition));
    const auto fits = [width = kCell * t.width](const std::string& text) {
      return 7.5 * static_cast<double>(text.size()) <= width;
    };
    const double x = kGridLeft + (kCell * (t.column + (t.width / 2.0))), y = top + (kCell * (t.row + (t.height / 2.0)));
    const bool two_lines = kCell * t.height >= 30 && fits(servers);
    if (kCell * t.height >= 12 && fits(to_string(region)))
      canvas.text(x, y + (two_lines ? -3 : 4), to_string(region), kCentred);
    if (two_lines) canvas.text(x, y + 11, servers, kCentred);
  }
  for (const double share : {0.0, 0.25, 0.5, 0.75, 1.0}) {
    canvas.text(kGridLeft + (share * kGridWidth), top + kGridWidth + 20, axis_label(view, 0, share),
                R"(text-anchor="middle")");
    canvas.text(kGridLeft - 8, top + ((1 - share) * kGridWidth) + 5, axis_label(view, 1, share), kRightAligned);
  }
}

}  // namespace

std::string render_svg(const model::Metadata& map, const route::TablePlan& plan, const model::Box* view) {
  const bool quorum = map.replication == model::Replication::quorum;
  const Grid grid = count_roles(map, plan);
  auto rows = plan.servers;
  std::stable_sort(rows.begin(), rows.end(),
                   [](const auto& a, const auto& b) { return a.server.rack < b.server.rack; });

  const bool plane = model::dimensions(map.keyspace) == 2;
  Canvas canvas(
      (quorum ? kLeadersColumn : kReplicasColumn) + kMargin,
      kGridTop + kRowPitch * static_cast<double>(rows.size() + 1) + (plane ? kGridWidth + (2 * kRowPitch) : 0));
  canvas.text(kMargin, 34, map.name, R"(font-size="20" font-weight="bold")");
  std::ostringstream summary;
  summary << to_string(map.keyspace) << " keyspace, " << to_string(map.replication) << " replication, "
          << map.partitions.size() << " partitions, transaction " << map.txnseq.value << ", " << plan.moves << " moves";
  canvas.text(kMargin, 56, summary.str());
  canvas.text(kGridLeft, kGridTop - 10,
              map.partitions.size() > kColumnsMax ? "partitions in routing key order, several per column"
                                                  : "partitions in routing key order");
  canvas.text(kReplicasColumn, kGridTop - 10, "replicas", kRightAligned);
  if (quorum) canvas.text(kLeadersColumn, kGridTop - 10, "leaders", kRightAligned);

  double y = kGridTop;
  for (const auto& load : rows) {
    draw_row(canvas, y, load.server, grid);
    canvas.text(kReplicasColumn, y + 21, before_after(load.replicas, load.planned_replicas), kRightAligned);
    if (quorum) canvas.text(kLeadersColumn, y + 21, before_after(load.leaders, load.planned_leaders), kRightAligned);
    y += kRowPitch;
  }
  double x = kGridLeft;
  for (size_t role = 0; role < kRoles; ++role) {
    if (!quorum && (role == kLeader || role == kIncomingLeader)) continue;
    canvas.rect(x, y + 8, 14, 14, kColours[role]);
    canvas.text(x + 20, y + 20, kRoleNames[role], kMuted);
    x += 150;
  }
  if (plane) draw_plane(canvas, y + (2 * kRowPitch), map, viewport_of(map, view));
  return canvas.finish();
}

}  // namespace cantle::routegen
