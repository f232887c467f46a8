#include "cmd/routegen/regions.h"

#include <algorithm>
#include <cmath>
#include <map>

namespace cantle::routegen {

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

}  // namespace cantle::routegen
