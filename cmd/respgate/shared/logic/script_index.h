// ScriptIndex: the list of the scripts that a table stores, and the rule that bounds them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/model/fields.h"

namespace cantle::respgate {

struct ScriptIndex {
  static constexpr size_t kEntriesMax = 4000, kEvalEntriesMax = 500, kBytesMax = size_t{32} << 20;
  using Digests = std::vector<std::string>;

  // A script has one for each principal that has sent it.
  struct Entry {
    std::string digest{}, principal{};
    uint32_t bytes = 0;
    bool loaded = false;  // by SCRIPT LOAD rather than EVAL
    CANTLE_FIELDS(digest, principal, bytes, loaded)
  };
  std::vector<Entry> entries{};  // oldest first
  CANTLE_FIELDS(entries)

  bool has(const std::string& digest) const;
  bool covers(const Entry& entry) const;  // adding it would change nothing

  // These return the scripts that are no longer listed.
  // At a limit, it drops the oldest scripts of the principal that has most, and those of EVAL first.
  Digests add(const Entry& entry);
  Digests flush(const std::optional<std::string>& principal);  // none: all

 private:
  bool evict(Digests& dropped);
};

}  // namespace cantle::respgate
