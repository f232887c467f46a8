// The areas that the partitions of a two-dimensional table cover, sampled on a square grid for drawing.
#pragma once

#include <vector>

#include "lib/common/model/map/metadata.h"
#include "lib/common/model/space/box.h"

namespace cantle::routegen {

constexpr int kPlaneCells = 384;  // per side

struct Viewport {
  model::Point low, high;
};
// The finite bounds of `box`, which may be null. Other bounds leave a margin around the table's split points.
Viewport viewport_of(const model::Metadata& map, const model::Box* box);

// A rectangle of cells in one partition. Row 0 is at the top.
struct Tile {
  const model::Partition* partition = nullptr;
  int column = 0, row = 0, width = 0, height = 0;
};
std::vector<Tile> tile_plane(const model::Metadata& map, const Viewport& view);

}  // namespace cantle::routegen
