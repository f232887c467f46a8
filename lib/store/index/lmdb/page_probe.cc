#include "lib/store/index/lmdb/page_probe.h"

#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <utility>

#include "lib/common/base/compare.h"
#include "lib/common/base/log.h"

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

}  // namespace

PageProbe::PageProbe(std::string_view map, size_t page_bytes, std::string_view tree) : tree_(map, page_bytes, tree) {}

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
  auto& known = resident_[reinterpret_cast<uintptr_t>(address) / tree_.page_bytes() % resident_.size()];
  if (known != address && resident(address, tree_.page_bytes())) known = address;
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

std::optional<PageProbe::Position> PageProbe::descend(std::string_view key, bool* missing) const {
  std::optional<Position> at;
  auto page = tree_.root();
  for (uint16_t level = tree_.depth(); level > 1 && !page.empty(); level--) {
    if (missing != nullptr && (*missing = !known_resident(page.data()))) return std::nullopt;
    if (!lmdb_file::has_nodes(page, lmdb_file::kBranch)) return std::nullopt;
    // The last entry whose key is not greater. The first one has no key.
    size_t low = 0;
    for (size_t high = lmdb_file::node_count(page); high - low > 1;) {
      const size_t middle = (low + high) / 2;
      const auto node = lmdb_file::checked_node(page, middle);
      if (!node) return std::nullopt;
      (base::compare_bytes(node->key, key) <= 0 ? low : high) = middle;
    }
    at = Position{page, low};
    page = tree_.child(page, low);
  }
  return at;
}

bool PageProbe::resident(std::string_view key) const {
  bool missing = false;
  const auto at = descend(key, &missing);
  const auto leaf = at ? tree_.child(at->branch, at->index) : tree_.depth() == 1 ? tree_.root() : std::string_view();
  return !missing && (leaf.empty() || known_resident(leaf.data()));
}

bool PageProbe::prefetch(std::string_view key, size_t leaves, bool reverse) const {
  auto at = descend(key, nullptr);
  bool any = false;
  for (; at && leaves > 0 && at->index < lmdb_file::node_count(at->branch); leaves--) {
    const auto leaf = tree_.child(at->branch, at->index);
    if (!leaf.empty() && std::exchange(prefetched_, leaf.data()) != leaf.data() &&
        prefetch(leaf.data(), tree_.page_bytes()))
      any = true;
    at->index = reverse ? at->index - 1 : at->index + 1;  // wraps around below the first
  }
  return any;
}

}  // namespace cantle::store
