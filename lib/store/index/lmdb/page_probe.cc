#include "lib/store/index/lmdb/page_probe.h"

#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <utility>

#include "lib/base/compare.h"
#include "lib/base/log.h"
#include "lib/store/index/lmdb/lmdb_pages.h"

namespace cantle::store {

namespace {

char* page_start(const char* address, size_t page_bytes) {
  return const_cast<char*>(address) - reinterpret_cast<uintptr_t>(address) % page_bytes;
}

// LMDB's pages are at most 32 KiB, so several of them can share one of the kernel's.
char* system_page_start(const char* address) {
  static const auto page_bytes = static_cast<size_t>(::sysconf(_SC_PAGESIZE));
  return page_start(address, page_bytes);
}

// Nothing if the node is not inside the page.
std::optional<std::pair<std::string_view, uint64_t>> branch_entry(std::string_view page, size_t index) {
  const size_t at = lmdb_file::node_offset(page, index);
  if (at + sizeof(lmdb_file::NodeHead) > page.size()) return std::nullopt;
  const auto head = lmdb_file::load<lmdb_file::NodeHead>(page, at);
  return std::pair(page.substr(at + sizeof head, head.key_size), uint64_t{head.flags} << 32 | head.size);
}

}  // namespace

PageProbe::PageProbe(std::string_view map, size_t page_bytes, std::string_view tree)
    : map_(map), page_bytes_(page_bytes) {
  if (tree.size() != sizeof(lmdb_file::Tree)) return;
  const auto head = lmdb_file::load<lmdb_file::Tree>(tree);
  root_ = head.root;
  depth_ = std::min(head.depth, lmdb_file::kDepthMax);
}

const char* PageProbe::map_of(const char* value, size_t page_bytes) {
  const char* page = page_start(value, page_bytes);
  return page - lmdb_file::load<lmdb_file::PageHead>({page, page_bytes}).number * page_bytes;
}

bool PageProbe::available() {
  unsigned char state = 0;
  return ::mincore(system_page_start(reinterpret_cast<char*>(&state)), 1, &state) == 0 ||
         (errno != EPERM && errno != ENOSYS);
}

bool PageProbe::known_resident(const char* address) const {
  auto& known = resident_[reinterpret_cast<uintptr_t>(address) / page_bytes_ % resident_.size()];
  if (known != address && resident(address, page_bytes_)) known = address;
  return known == address;
}

bool PageProbe::resident(const char* address, size_t /*page_bytes*/) {
  unsigned char state = 0;
  if (::mincore(system_page_start(address), 1, &state) == 0) return (state & 1) != 0;
  static std::atomic_flag warned;
  if ((errno == EPERM || errno == ENOSYS) && !warned.test_and_set())
    base::log(base::Level::warn, "mincore-unavailable",
              {{"effect", "reads from disk delay all requests"}, {"fix", "allow mincore in the system call filter"}});
  return true;
}

bool PageProbe::prefetch(const char* address, size_t page_bytes) {
  if (resident(address, page_bytes)) return false;
  ::madvise(system_page_start(address), page_bytes, MADV_WILLNEED);
  return true;
}

std::optional<std::string_view> PageProbe::page(uint64_t number) const {
  if (number >= map_.size() / page_bytes_) return std::nullopt;
  return map_.substr(number * page_bytes_, page_bytes_);
}

std::optional<std::string_view> PageProbe::child(const Position& at) const {
  const auto entry = branch_entry(at.branch, at.index);
  return entry ? page(entry->second) : std::nullopt;
}

std::optional<PageProbe::Position> PageProbe::descend(std::string_view key, bool* missing) const {
  std::optional<Position> at;
  auto next = page(root_);
  for (uint16_t level = depth_; level > 1 && next; level--) {
    if (missing != nullptr && (*missing = !known_resident(next->data()))) return std::nullopt;
    const auto head = lmdb_file::load<lmdb_file::PageHead>(*next);
    if (head.kind != lmdb_file::kBranch || head.lower < sizeof head + 2 || head.lower > page_bytes_)
      return std::nullopt;
    // The last entry whose key is not greater. The first one has no key.
    size_t low = 0;
    for (size_t high = lmdb_file::node_count(*next); high - low > 1;) {
      const size_t middle = (low + high) / 2;
      const auto entry = branch_entry(*next, middle);
      if (!entry) return std::nullopt;
      (base::compare_bytes(entry->first, key) <= 0 ? low : high) = middle;
    }
    at = Position{*next, low};
    next = child(*at);
  }
  return at;
}

bool PageProbe::resident(std::string_view key) const {
  bool missing = false;
  const auto at = descend(key, &missing);
  const auto leaf = at ? child(*at) : depth_ == 1 ? page(root_) : std::nullopt;
  return !missing && (!leaf || known_resident(leaf->data()));
}

bool PageProbe::prefetch(std::string_view key, size_t leaves, bool reverse) const {
  auto at = descend(key, nullptr);
  bool any = false;
  for (; at && leaves > 0 && at->index < lmdb_file::node_count(at->branch); leaves--) {
    const auto leaf = child(*at);
    if (leaf && std::exchange(prefetched_, leaf->data()) != leaf->data() && prefetch(leaf->data(), page_bytes_))
      any = true;
    at->index = reverse ? at->index - 1 : at->index + 1;  // wraps around below the first
  }
  return any;
}

}  // namespace cantle::store
