// KeyRange: the routing keys that a scan can return.
#pragma once

#include <memory>
#include <string_view>

#include "lib/common/model/interval.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/space/box.h"

namespace cantle::proto::quorum {

struct KeyRange {
  model::Interval routing_keys{};
  model::Interval user_keys{};
  const model::KeyMapping* mapping = &model::identity_mapping();
  std::shared_ptr<const model::Box> box{};

  bool contains(std::string_view key) const {
    return routing_keys.contains(key) && user_keys.contains(mapping->user_key(key)) && (!box || box->contains(key));
  }
  // Ignores boxes.
  bool may_overlap(const KeyRange& other) const {
    return !routing_keys.intersect(other.routing_keys).empty() && !user_keys.intersect(other.user_keys).empty();
  }
};

}  // namespace cantle::proto::quorum
