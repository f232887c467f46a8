// PageWriter: turns the changed pages of one value into records. It assigns IDs and tags, and fills the cache.
#pragma once

#include <functional>
#include <string>

#include "cmd/respgate/tree/page_source.h"
#include "lib/common/base/random.h"

namespace cantle::model {
class KeyMapping;
}

namespace cantle::respgate {

// The callbacks may suspend the caller or throw.
struct PageTarget {
  PageSource& source;
  base::Random& random;
  const model::KeyMapping& mapping;
  std::string_view head_key;  // as stored; new records get keys in the same slot or 256th of a hash table
  // Give every changed page a fresh ID, so that the records can be written before the commit of the head.
  bool staged = false;
  // Called once before any put, unless the value needs no pages. A created tree has no owner record yet.
  std::function<void(TreeId tree, bool created)> begin{};
  std::function<void(std::string key, std::string record)> put{};
  // If set, it replaces put for pages with a new ID, which no stored head reaches.
  std::function<void(std::string key, std::string record)> put_fresh{};
};

// An upper bound for the page records that saving a value writes.
struct PageTotals {
  size_t records = 0;
  size_t bytes = 0;  // keys and values

  void add_page(size_t page_bytes);
};

class PageWriter {
 public:
  // Creates a tree if `existing` is 0.
  PageWriter(const PageTarget& target, TreeId existing);

  TreeId tree() const { return tree_; }
  PageSource& source() const { return target_.source; }
  // `old` is the version that the page replaces, if any. The caller frees it if the result has another ID.
  PageRef write(Page page, const PageRef& old);

 private:
  // Returns an ID that puts `key` near the head when it is stored at `offset`.
  uint64_t generate_id(std::string key, size_t offset);

  const PageTarget& target_;
  base::SeededRandom random_;
  TreeId tree_;
};

}  // namespace cantle::respgate
