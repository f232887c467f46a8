#include "cmd/partc/formats/duplicates.h"

#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/space/point.h"

namespace cantle::client {

base::Result<bool> Duplicates::admit(std::string_view key, uint64_t line, size_t dimensions) {
  // A partial dump repeats the pages of a large Redis value that changes while it is read. The last ones are valid.
  if (model::is_redis_tree_key(key)) return true;
  const auto hash = base::hash128(key);
  const Seen seen{hash.low, hash.high & 0xff'ffff, line & 0xff'ffff'ffff};
  const bool ascends = ascending_.size() == keys_ && key > greatest_;
  for (; !ascends && !ascending_.empty(); ascending_.pop_front()) set_of(ascending_.front()).insert(ascending_.front());
  auto& set = set_of(seen);
  if (const auto earlier = set.find(seen); earlier != set.end()) {
    ++count_;
    if (policy_ != Policy::fail) return policy_ == Policy::last;
    return base::fail(base::Code::invalid, "key " + base::excerpt(model::split_point_key(dimensions, key).name) +
                                               " already appears in line " + std::to_string(uint64_t{earlier->line}) +
                                               "; use --duplicates first or --duplicates last to keep one record, or "
                                               "--key-fields to make the key unique");
  }
  if (ascends) greatest_ = key;
  if (policy_ == Policy::last && keys_ == kKeysCounted) return true;
  if (keys_ == keys_max_)
    return base::fail(base::Code::too_large, "cannot check more than " + std::to_string(keys_max_) +
                                                 " keys for duplicates; use --duplicates last, or split the input");
  if (ascends)
    ascending_.push_back(seen);
  else
    set.insert(seen);
  ++keys_;
  return true;
}

}  // namespace cantle::client
