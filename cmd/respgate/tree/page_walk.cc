#include "cmd/respgate/tree/page_walk.h"

#include "cmd/respgate/tree/page_cache.h"

namespace cantle::respgate {

std::vector<std::string> PageWalk::next_keys() {
  while (examined_ < pages_.size()) {
    const auto ref = pages_[examined_++];
    if (ref.level == 0 || !inner_.insert(ref.id).second) continue;
    if (const auto page = cache_.find(tree_, ref))
      expand(*page);
    else
      reads_.add(ref);
  }
  return reads_.next_keys(tree_);
}

bool PageWalk::supply(std::span<const PageRecord> records) {
  return reads_.supply(records, [this](const PageRef& ref, PagePtr page) {
    expand(*page);
    cache_.insert(tree_, ref, std::move(page));
  });
}

void PageWalk::expand(const Page& page) {
  for (size_t i = 0; i < page.size(); ++i) pages_.push_back(page.child(i));
}

}  // namespace cantle::respgate
