#include "cmd/zkctl/undrop/target.h"

#include "lib/client/await.h"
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

base::Status Target::write(std::vector<model::BatchOp> ops) {
  if (ops.empty()) return base::ok();
  const size_t count = ops.size();
  TRY(client::await<model::WriteReply>(tool_.loop(), timeout_ + std::chrono::seconds(5), [&](const auto& done) {
    client::fenced_batch(client_, table_, fence_, std::move(ops),
                         {.level = model::Level::majority, .timeout = timeout_, .may_divide = true, .ttl_ms = 0}, done);
  }));
  records_ += count;
  return base::ok();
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
