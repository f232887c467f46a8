// BucketTable: the METADATA of a push table with equal partitions on p1 to p3, changed by the real operations.
#pragma once

#include <memory>

#include "lib/common/base/check.h"
#include "lib/common/model/map/buckets.h"
#include "lib/common/model/map/operation.h"

namespace cantle::test {

struct BucketTable {
  explicit BucketTable(uint32_t buckets, std::map<std::string, std::string> options = {},
                       model::Keyspace keyspace = model::Keyspace::hash) {
    model::ops::CreateTable op;
    op.name = "t";
    op.table = model::TableUuid::draw(random);
    op.keyspace = keyspace;
    op.options = std::move(options);
    if (keyspace == model::Keyspace::hash) op.options.try_emplace("hash", "murmur3");
    const auto points = model::bucket_boundaries(buckets);
    for (size_t i = 0; i < buckets; i++) {
      auto& p = op.partitions.emplace_back();
      p.id = model::PartitionId::draw(random);
      p.interval = {i > 0 ? points[i - 1] : "", i < points.size() ? points[i] : ""};
      for (const char* server : {"p1", "p2", "p3"})
        p.assignments.push_back({{server}, model::AssignmentId::draw(random)});
    }
    CHECK(apply(op));
  }

  bool apply(const model::Operation& op) {
    auto next =
        model::apply(map.get(), {&op, 1},
                     {model::TxnId::draw(random), model::ChangeId::draw(random), std::string(map ? 32 : 0, 'h')});
    if (next) map = std::make_shared<const model::Metadata>(std::move(*next));
    return next.has_value();
  }

  model::ops::SplitPartition begin_split(const model::PartitionId& id) {
    const auto& p = *map->find(id);
    auto op = model::draw_split(p, *model::bucket_split_point(p.interval), {}, {}, random);
    CHECK(apply(op));
    return op;
  }

  void split(const model::PartitionId& id) {
    const auto op = begin_split(id);
    CHECK(apply(model::ops::Initialize{op.partition, op.attempt}));
    model::ops::FinalizeSplit finalize{op.partition, op.attempt, {}};
    for (const auto* child : {&op.low, &op.high})
      for (const auto& a : child->assignments) finalize.ready.push_back(a.id);
    CHECK(apply(finalize));
  }

  void merge(const model::PartitionId& low, const model::PartitionId& high) {
    const auto op = model::draw_merge(*map->find(low), *map->find(high), random);
    CHECK(apply(op));
    model::ops::FinalizeMerge finalize{op.attempt, op.low, op.high, {}};
    for (const auto& a : op.target.assignments) finalize.ready.push_back(a.id);
    CHECK(apply(finalize));
  }

  base::SeededRandom random{1};
  std::shared_ptr<const model::Metadata> map;
};

}  // namespace cantle::test
