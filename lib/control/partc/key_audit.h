// KeyAudit: finds the Redis keys that lack a page or their owner record, given all records of a table at one instant.
//
// It sorts heads, owners, inner pages and summaries of leaves by tree in temporary files, and checks one tree at a
// time.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "lib/common/model/key_mapping.h"
#include "lib/control/changes/change_set.h"
#include "lib/redis/page.h"

namespace cantle::partc {

struct DamagedKey {
  std::string stored_key;
  respgate::TreeId tree = 0;
  std::string text;  // names the key and the cause
};
using DamagedKeys = std::vector<DamagedKey>;

class KeyAudit {
 public:
  // It ignores the records of a table without pages.
  explicit KeyAudit(const model::Metadata& table);

  // Records may come in any order.
  base::Status add(std::string_view key, std::string_view value);
  base::Status add(const backup::Record& record) {
    return add(mapping_.user_key(record.key), record.value.value_or(""));
  }
  base::Result<DamagedKeys> finish() const;

 private:
  const bool enabled_;
  const model::KeyMapping& mapping_;
  backup::ChangeSet sorted_;
  uint64_t added_ = 0;
};

}  // namespace cantle::partc
