#include "cmd/zkctl/undrop/target.h"

#include "lib/client/marker.h"
#include "lib/model/fence.h"
#include "lib/model/restore_marker.h"

namespace cantle::zkctl::undrop {

base::Status Target::begin() {
  TRY_ASSIGN(const auto cluster, tool_.cluster());
  TRY_ASSIGN(const auto map, tool_.map(table_, timeout_));
  if (cluster.format >= model::kFenceFormat && map->replication == model::Replication::quorum) TRY(set_fence(true));
  // A table that was incomplete when it was dropped keeps its marker.
  marked_ = cluster.format >= model::kRestoringFormat && !map->options.contains(model::kRestoringOption);
  return marked_ ? set_marker(to_string(model::RestoreMarker{})) : base::ok();
}

client::BatchWriter Target::writer(const model::KeyMapping& mapping) {
  return {client_, table_, mapping, timeout_, fence_, {.bytes = size_t{512} << 10, .records = 4096, .in_flight = 1}};
}

base::Status Target::complete() {
  if (fence_ != 0) TRY(set_fence(false));
  return marked_ ? set_marker(std::nullopt) : base::ok();
}

base::Status Target::set_marker(std::optional<std::string> value) {
  client::ChangeSpec spec;
  spec.table = table_;
  spec.operations = {model::ops::SetOption{model::kRestoringOption, std::move(value)}};
  TRY(tool_.change(std::move(spec), timeout_));
  return base::ok();
}

base::Status Target::set_fence(bool closed) {
  TRY_ASSIGN(const auto map, tool_.map(table_, timeout_));
  TRY_ASSIGN(const auto mark, client::Marker(client_).fence({map}, closed, timeout_));
  fence_ = closed ? mark.ranges.front().fence : 0;
  return base::ok();
}

}  // namespace cantle::zkctl::undrop
