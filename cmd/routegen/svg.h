// Draws a table as SVG: one row per server, partitions from left to right in key order.
#pragma once

#include "lib/common/model/space/box.h"
#include "lib/control/route/goals.h"

namespace cantle::routegen {

std::string render_svg(const model::Metadata& map, const route::TablePlan& plan, const model::Box* view = nullptr);

}  // namespace cantle::routegen
