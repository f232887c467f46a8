#include "lib/client/watch/logic/public_position.h"

#include <algorithm>
#include <utility>

#include "lib/client/scan/logic/bound_cursor.h"
#include "lib/client/scan/logic/tuple_prefix.h"
#include "lib/common/model/space/box.h"

namespace cantle::proto::watch {
namespace {

// Moves the bounds of an interval of a spatial table. An empty bound means no limit, and stays.
struct SpatialSelection {
  model::Interval names;
  const model::Box* box;
  size_t point_bytes;

  std::string move_forward(const std::string& key) const {
    model::Interval rest{client::public_hash_position(names, key, point_bytes), ""};
    if (key.empty() || box == nullptr || box->skip_gap(rest, false)) return rest.begin;
    return rest.begin.assign(point_bytes, '\xff');
  }
  std::string move_back(std::string key) const {
    if (const auto name = key.substr(std::min(key.size(), point_bytes)); !name.empty() && !names.contains(name))
      key.replace(point_bytes, name.size(), name < names.begin ? "" : names.end);
    model::Interval before{"", key};
    return key.empty() || box == nullptr || box->skip_gap(before, true) ? before.end : "";
  }
};

}  // namespace

model::Interval selected_names(const model::WatchOptions& options) {
  return client::select_keys(options.prefix, options.tuple_prefix, {}, {});
}

std::optional<model::WatchPosition> public_position(const model::Metadata& map, const model::WatchOptions& options,
                                                    model::WatchPosition position, const std::string& delivered) {
  if (options.prefix.empty() && !options.box) return position;
  auto& keys = position.keys;
  auto& scan = position.scan;
  if (map.keyspace == model::Keyspace::hash && scan)
    scan = client::public_hash_position(selected_names(options), *scan);
  if (const auto dimensions = model::dimensions(map.keyspace); dimensions != 0) {
    const SpatialSelection selection{selected_names(options), options.box.get(), model::point_code_size(dimensions)};
    keys = {selection.move_forward(keys.begin), selection.move_forward(keys.end)};
    // Moving it forward would keep the point of the record at which the server stopped.
    if (scan) scan = std::max(delivered, keys.begin);
    // A horizon must keep covering the whole range that a server has for it.
    if (position.source)
      for (auto& range : position.source->horizon.ranges)
        range.keys = {selection.move_back(range.keys.begin), selection.move_forward(range.keys.end)};
  }
  if (scan && !keys.contains(*scan)) scan.reset();
  return keys.empty() ? std::nullopt : std::optional(std::move(position));
}

}  // namespace cantle::proto::watch
