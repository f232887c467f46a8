// Reads the pages of one Redis key from a live table.
#pragma once

#include <map>

#include "lib/control/copy/redis_table.h"
#include "lib/control/partc/pages.h"
#include "lib/redis/page_records.h"

namespace cantle::partc {

class TreeWalk {
 public:
  // `each`, if set, gets the records of each version of a page once.
  explicit TreeWalk(const client::RedisTable& table, client::EachRecord each = {})
      : table_(table), each_(std::move(each)) {}

  // False if a page is missing or of another version. A later call reads only the pages that it has not seen.
  base::Result<bool> read(const respgate::TreeTop& top);

 private:
  base::Result<bool> read_level(respgate::TreeId tree, const std::vector<respgate::PageRef>& refs);
  base::Status pass_on(respgate::TreeId tree, const respgate::PageRef& ref, const respgate::Page& page) const;

  const client::RedisTable& table_;
  client::EachRecord each_;
  std::map<uint64_t, std::vector<respgate::PageRef>> children_;  // of the pages read, by tag
};

// Passes the record to `each`, after its pages and owner if it is a head. If the key changes meanwhile, it passes the
// changed pages again and then the newer head.
base::Result<bool> read_whole_key(const client::RedisTable& table, model::ScanRecord record,
                                  const client::EachRecord& each);

}  // namespace cantle::partc
