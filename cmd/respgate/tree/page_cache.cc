#include "cmd/respgate/tree/page_cache.h"

#include <algorithm>

namespace cantle::respgate {

namespace {

constexpr size_t kRetiredShare = 16;

// Includes the list node, the index entry and the reference count.
size_t cached_bytes(const Page& page) { return page.memory() + 128; }

}  // namespace

PagePtr PageCache::find(TreeId tree, const PageRef& ref) {
  const Cached wanted{tree, ref.id, ref.tag};
  auto page = current_.find(wanted);
  if (!page) page = retired_.find(wanted);
  if (page && !page->matches(ref)) return nullptr;
  return page;
}

void PageCache::insert(TreeId tree, const PageRef& ref, PagePtr page) {
  retire(ref.id);
  if (cached_bytes(*page) <= capacity_ / 4) current_.add({tree, ref.id, ref.tag, std::move(page)}, current_limit());
}

void PageCache::retire(PageId id) {
  if (auto old = current_.take(id)) retired_.add(std::move(*old), capacity_ / kRetiredShare);
}

void PageCache::lend(size_t lent) {
  lent_ = std::min(lent, capacity_ / 4 * 3);
  while (current_.bytes > current_limit()) current_.take(current_.entries.front().id);
}

void PageCache::clear() {
  for (auto* queue : {&current_, &retired_}) *queue = Queue{queue->key};
  damaged.clear();
}

size_t PageCache::current_limit() const { return capacity_ - capacity_ / kRetiredShare - lent_; }

PagePtr PageCache::Queue::find(const Cached& wanted) {
  const auto found = index.find(wanted.*key);
  if (found == index.end()) return nullptr;
  const auto entry = found->second;
  if (entry->tree != wanted.tree || entry->id != wanted.id || entry->tag != wanted.tag) return nullptr;
  entries.splice(entries.end(), entries, entry);
  return entry->page;
}

void PageCache::Queue::add(Cached entry, size_t limit) {
  const uint64_t indexed = entry.*key;
  const size_t added = cached_bytes(*entry.page);
  if (added > limit) return;
  take(indexed);
  while (bytes + added > limit) take(entries.front().*key);
  bytes += added;
  index[indexed] = entries.insert(entries.end(), std::move(entry));
}

std::optional<PageCache::Cached> PageCache::Queue::take(uint64_t indexed) {
  const auto found = index.find(indexed);
  if (found == index.end()) return std::nullopt;
  auto entry = std::move(*found->second);
  entries.erase(found->second);
  index.erase(found);
  bytes -= cached_bytes(*entry.page);
  return entry;
}

}  // namespace cantle::respgate
