#include "cmd/respgate/tree/page_source.h"

#include "cmd/respgate/tree/page_cache.h"
#include "lib/common/base/check.h"

namespace cantle::respgate {

PagePtr PageSource::load_page(TreeId tree, const PageRef& ref) {
  auto page = page_cache_.find(tree, ref);
  if (!page) return load_pages(tree, {&ref, 1})[0];
  page_used(0);
  return page;
}

std::vector<PagePtr> PageSource::load_pages(TreeId tree, std::span<const PageRef> refs) {
  std::vector<PagePtr> pages;
  pages.reserve(refs.size());
  PageReads reads;
  for (const auto& ref : refs) {
    page_used(0);
    if (!pages.emplace_back(page_cache_.find(tree, ref))) reads.add(ref);
  }
  size_t gap = 0;
  for (auto keys = reads.next_keys(tree); !keys.empty(); keys = reads.next_keys(tree)) {
    const auto records = read_pages(keys);
    CHECK(records.size() == keys.size());
    const bool intact = reads.supply(records, [&](const PageRef& ref, PagePtr page) {
      page_cache_.insert(tree, ref, page);
      while (pages[gap]) ++gap;
      pages[gap] = std::move(page);
    });
    if (!intact) bad_page(tree);
    CHECK(intact);
  }
  return pages;
}

}  // namespace cantle::respgate
