#include "lib/store/index/lmdb/lmdb_audit.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <cstring>
#include <vector>

#include "lib/store/index/lmdb/lmdb_pages.h"

namespace cantle::store {
namespace lmdb_file {
namespace {

using base::ok;

class Audit {
 public:
  Audit(int fd, std::span<const char* const> names, uint64_t bytes_max) : fd_(fd), names_(names), budget_(bytes_max) {}

  base::Status run() {
    struct stat st {};
    if (::fstat(fd_, &st) != 0) return base::fail(base::errno_error("stat", errno));
    if (st.st_size == 0) return ok();  // LMDB initializes an empty file
    TRY_ASSIGN(const auto meta, newest_meta());
    if (meta.last_page == 0 || meta.last_page >= static_cast<uint64_t>(st.st_size) / page_bytes_)
      return bad(meta.last_page, "the last page is outside the file");
    claimed_.resize(meta.last_page + 1);
    transaction_ = meta.transaction;
    TRY(walk(meta.main, Role::names));
    TRY(walk(meta.free, Role::free_list));
    std::sort(named_.begin(), named_.end(), [](const Tree& a, const Tree& b) { return a.rows < b.rows; });
    for (const auto& tree : named_) TRY(walk(tree, Role::data));
    return ok();
  }

 private:
  enum class Role { free_list, names, data };

  static base::Status bad(uint64_t page, const std::string& what) {
    return base::fail(base::Code::corrupt, "page " + std::to_string(page) + ": " + what);
  }

  base::Result<std::string> read(uint64_t page, size_t size) {
    std::string bytes(size, '\0');
    budget_ -= std::min<uint64_t>(budget_, std::max<uint64_t>(size, page_bytes_));
    const auto got = ::pread(fd_, bytes.data(), size, static_cast<off_t>(page * page_bytes_));
    if (got != static_cast<ssize_t>(size)) TRY(bad(page, got < 0 ? std::strerror(errno) : "the file is too short"));
    return bytes;
  }

  base::Result<std::string> read_nodes(uint64_t number, uint16_t kind) {
    TRY_ASSIGN(auto page, read(number, page_bytes_));
    const auto head = load<PageHead>(page);
    if (head.number != number || head.kind != kind || !lmdb_page_intact(page)) TRY(bad(number, "invalid page layout"));
    return page;
  }

  base::Result<MetaPage> newest_meta() {
    std::array<MetaPage, 2> metas{};
    for (uint64_t i = 0; i < metas.size(); i++) {
      TRY_ASSIGN(const auto bytes, read(i, sizeof(MetaPage)));
      const auto& meta = metas[i] = load<MetaPage>(bytes);
      page_bytes_ = metas[0].free.page_bytes;
      if (!std::has_single_bit(page_bytes_) || page_bytes_ < 512 || meta.free.page_bytes != page_bytes_ ||
          (meta.transaction != 0 && meta.transaction % 2 != i))
        TRY(bad(i, "invalid meta page"));
    }
    if (metas[0].transaction < metas[1].transaction) std::swap(metas[0], metas[1]);
    // A damaged transaction number would silently select the older snapshot.
    if (metas[0].transaction - metas[1].transaction > 1 ||
        last_freed_by(metas[1].free).value_or(0) > last_freed_by(metas[0].free).value_or(0))
      TRY(bad(0, "the meta pages disagree about the last transaction"));
    return metas[0];
  }

  // The last key of a free list. Every commit frees pages, so this is the transaction that wrote the list.
  base::Result<uint64_t> last_freed_by(const Tree& tree) {
    uint64_t number = tree.root;
    for (int level = std::min(tree.depth, kDepthMax); level > 0; level--) {
      TRY_ASSIGN(const auto page, read_nodes(number, level == 1 ? kLeaf : kBranch));
      const Node last(page, node_count(page) - 1);
      if (level == 1 && last.key.size() == sizeof(uint64_t)) return load<uint64_t>(last.key);
      number = last.child();
    }
    return 0;
  }

  base::Status claim(uint64_t page) {
    if (page < 2 || page >= claimed_.size()) return bad(page, "the page number is out of range");
    if (claimed_[page]) return bad(page, "referenced twice");
    claimed_[page] = true;
    return ok();
  }

  // Starts reading as many of the sorted pages as the budget allows. Reading them one by one is much slower.
  void prefetch(const std::vector<uint64_t>& pages) const {
    constexpr size_t kRunMax = 32;
    const size_t count = std::min<size_t>(pages.size(), budget_ / page_bytes_);
    for (size_t i = 0, run = 0; i < count; i += run) {
      for (run = 1; run < kRunMax && i + run < count && pages[i + run] == pages[i] + run;) run++;
      ::posix_fadvise(fd_, static_cast<off_t>(pages[i] * page_bytes_), static_cast<off_t>(run * page_bytes_),
                      POSIX_FADV_WILLNEED);
    }
  }

  base::Status walk(const Tree& tree, Role role) {
    const bool flags_ok = role == Role::free_list ? (tree.flags & kTreeFlags) == kIntegerKeys : tree.flags == 0;
    if (!flags_ok || tree.depth > kDepthMax || (tree.depth == 0) != (tree.root == kNoPage))
      return bad(tree.root, "invalid tree description");
    if (tree.depth > 0) TRY(claim(tree.root));
    std::vector<uint64_t> pages = {tree.root};
    uint64_t rows = 0;
    for (int level = tree.depth; level > 0; level--) {
      if (role == Role::data) std::sort(pages.begin(), pages.end());
      prefetch(pages);
      std::vector<uint64_t> children;
      for (const uint64_t number : pages) {
        if (budget_ == 0) return ok();
        TRY_ASSIGN(const auto page, read_nodes(number, level == 1 ? kLeaf : kBranch));
        for (size_t i = 0; i < node_count(page); i++) {
          const Node node(page, i);
          TRY(level == 1 ? check_row(number, node, role) : claim(children.emplace_back(node.child())));
        }
        if (level == 1) rows += node_count(page);
      }
      pages = std::move(children);
    }
    if (rows != tree.rows) return bad(tree.root, "the tree has the wrong number of rows");
    return check_overflows();
  }

  base::Status check_row(uint64_t page, const Node& node, Role role) {
    if ((node.head.flags == kNamedTree) != (role == Role::names)) return bad(page, "invalid node flags");
    if (role == Role::names) {
      if (node.value.size() != sizeof(Tree) || !std::ranges::contains(names_, node.key))
        return bad(page, "unknown database");
      named_.push_back(load<Tree>(node.value));
      return ok();
    }
    const bool big = node.head.flags == kBigValue;
    if (big) overflows_.emplace_back(load<uint64_t>(node.value), node.head.size);
    if (role == Role::data) return ok();
    const uint64_t freed_by = node.key.size() == sizeof(uint64_t) ? load<uint64_t>(node.key) : 0;
    if (freed_by <= freed_by_ || freed_by > transaction_) return bad(page, "invalid free list key");
    freed_by_ = freed_by;
    if (!big) return check_free_pages(page, node.value);
    TRY(check_overflows());
    if (budget_ == 0) return ok();
    TRY_ASSIGN(const auto list, read(load<uint64_t>(node.value), sizeof(PageHead) + node.head.size));
    return check_free_pages(page, std::string_view(list).substr(sizeof(PageHead)));
  }

  // A count, then that many page numbers.
  base::Status check_free_pages(uint64_t page, std::string_view list) {
    const size_t words = list.size() / sizeof(uint64_t);
    if (words == 0 || load<uint64_t>(list) >= words) return bad(page, "invalid free list");
    for (size_t i = 1; i <= load<uint64_t>(list); i++) TRY(claim(load<uint64_t>(list, i * sizeof(uint64_t))));
    return ok();
  }

  base::Status check_overflows() {
    std::sort(overflows_.begin(), overflows_.end());
    std::vector<uint64_t> pages(overflows_.size());
    std::transform(overflows_.begin(), overflows_.end(), pages.begin(), [](const auto& o) { return o.first; });
    prefetch(pages);
    for (const auto& [first, size] : overflows_) {
      if (budget_ == 0) break;
      TRY_ASSIGN(const auto bytes, read(first, sizeof(PageHead)));
      const auto head = load<PageHead>(bytes);
      const uint64_t count = load<uint32_t>(bytes, offsetof(PageHead, lower));
      if (head.number != first || head.kind != kOverflow || count * page_bytes_ < sizeof head + size)
        return bad(first, "invalid overflow page");
      for (uint64_t i = 0; i < count; i++) TRY(claim(first + i));
    }
    overflows_.clear();
    return ok();
  }

  int fd_;
  std::span<const char* const> names_;
  uint64_t budget_, page_bytes_ = 0, transaction_ = 0, freed_by_ = 0;
  std::vector<bool> claimed_;  // by page number
  std::vector<Tree> named_;
  std::vector<std::pair<uint64_t, uint32_t>> overflows_;  // unchecked: first page and value size
};

bool page_intact(std::string_view page) {
  const auto head = load<PageHead>(page);
  if (head.lower <= sizeof head || head.lower % 2 != 0 || head.lower > head.upper || head.upper > page.size())
    return false;
  // If each node ends where another starts, the squares cancel out. This avoids sorting the nodes.
  uint64_t sum = uint64_t{head.upper} * head.upper;
  for (size_t i = 0, count = node_count(page); i < count; i++) {
    const size_t begin = node_offset(page, i);
    if (begin < head.upper || begin + sizeof(NodeHead) > page.size()) return false;
    const auto node = load<NodeHead>(page, begin);
    const size_t size = sizeof node + node.key_size + (head.kind == kLeaf ? inline_size(node) : 0);
    const size_t end = begin + size + size % 2;
    if (end > page.size() || (head.kind == kLeaf && node.flags > kNamedTree)) return false;
    sum += end * end - begin * begin;
  }
  return sum == page.size() * page.size();
}

}  // namespace
}  // namespace lmdb_file

bool lmdb_page_intact(std::string_view page) { return lmdb_file::page_intact(page); }

base::Status audit_lmdb(const std::string& path, std::span<const char* const> names, uint64_t bytes_max) {
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return base::fail(base::errno_error("opening " + path, errno));
  auto status = lmdb_file::Audit(fd, names, bytes_max).run();
  ::close(fd);
  return status ? status : base::fail(std::move(status).error().wrap("index " + path));
}

}  // namespace cantle::store
