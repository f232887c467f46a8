#include "cmd/respgate/txn/displaced_trees.h"

#include <algorithm>
#include <set>
#include <utility>

#include "cmd/respgate/tree/page_cache.h"
#include "lib/client/txn/logic/read_stamp.h"
#include "lib/common/base/bytes.h"
#include "lib/redis/head.h"

namespace cantle::respgate {

namespace {

constexpr size_t kDisplacedPagesMax = 1000;  // per tree
constexpr size_t kDisplacedHeadsPerRead = 200;
constexpr size_t kDisplacedPageReadsMax = 32;  // requests per commit

std::string_view value_in_record(const std::string& key, const model::TxnValue& state) {
  return split_record(key, state.value).value_or(NamedRecord{}).value;
}

// Needs only the first bytes of the value.
TreeId claimed_tree(std::string_view value) {
  if (value.size() < kValueHeader + sizeof(TreeId) || !is_tagged(value) ||
      kHeadLetters.find(value[kValueTag.size()]) == std::string_view::npos)
    return 0;
  return base::get_u64_be(value.data() + kValueHeader);
}

// Appends the descendants of `pages`, level by level, without reading leaves. False if that exceeds a limit.
bool add_descendants(Workspace& run, TreeId tree, std::vector<PageRef>& pages, size_t& reads_left) {
  const auto expand = [&](const PageRef&, const PagePtr& page) { add_children(pages, *page); };
  for (size_t next = 0; next < pages.size();) {
    if (pages.size() > kDisplacedPagesMax) return false;
    PageReads reads;
    for (const size_t end = pages.size(); next < end; ++next) {
      const auto ref = pages[next];
      if (ref.level == 0) continue;
      const auto cached = run.page_cache().find(tree, ref);
      cached ? expand(ref, cached) : reads.add(ref);
    }
    for (auto keys = reads.next_keys(tree); !keys.empty(); keys = reads.next_keys(tree)) {
      if (reads_left == 0) return false;
      --reads_left;
      if (!reads.supply(run.read_pages(keys), expand)) return false;
    }
  }
  return true;
}

// None if the tree is left to the sweeper.
std::vector<model::TxnOp> deletes_of_tree(Workspace& run, const DisplacedTree& displaced, const model::TxnValue& head,
                                          const model::TxnValue& owner, size_t& reads_left) {
  const auto& key = *displaced.head_key;
  // A head that was copied with another tool refers to the pages of the original.
  if (owner.value != key) return {};
  auto top = top_of_stored(key, head.value);
  if (top.tree != displaced.tree || !add_descendants(run, top.tree, top.children, reads_left)) return {};
  std::vector<std::string> keys{owner_key(top.tree)};
  for (const auto& ref : top.children) {
    add_page_keys(keys, top.tree, ref);
    run.page_cache().retire(ref.id);
  }
  std::vector<model::TxnOp> ops;
  ops.reserve(keys.size() + 1);
  for (auto& record : keys) ops.push_back({model::TxnOpKind::del, run.store.table(), std::move(record)});
  ops.push_back(client::check_of_read(run.store.table(), key, head));
  return ops;
}

}  // namespace

std::vector<DisplacedTree> displaced_trees(const Workspace& run) {
  std::vector<DisplacedTree> trees;
  std::set<TreeId> kept;
  for (const auto& [key, slot] : run.slots) {
    if (!slot.written) continue;
    const auto* state = slot.tree == 0 ? run.reads.peek(key) : nullptr;
    const auto before = state != nullptr ? claimed_tree(value_in_record(key, *state)) : slot.tree;
    const auto after = tree_of(slot.entry.value);
    if (before != 0 && before != after) trees.push_back({&key, before});
    // `before` can be stale, so the tree may have moved here even if it is the same.
    if (after != 0) kept.insert(after);
  }
  std::erase_if(trees, [&](const DisplacedTree& displaced) { return kept.contains(displaced.tree); });
  return trees;
}

bool free_trees(Workspace& run, std::span<const DisplacedTree> trees,
                const std::function<bool(std::vector<model::TxnOp>)>& accept) {
  bool all = true;
  for (size_t reads_left = kDisplacedPageReadsMax; !trees.empty();) {
    const auto batch = trees.first(std::min(trees.size(), kDisplacedHeadsPerRead));
    trees = trees.subspan(batch.size());
    std::vector<model::TxnOp> gets;
    for (const auto& displaced : batch)
      for (const auto& key : {*displaced.head_key, owner_key(displaced.tree)})
        gets.push_back(get_op(run.store.table(), {key}));
    auto reply = run.store.transact(std::move(gets), {});
    if (!reply && reply.error().code == base::Code::too_large) return false;
    const auto values = run.require(std::move(reply)).values;
    for (size_t i = 0; i < batch.size(); ++i) {
      run.check_time();
      auto ops = deletes_of_tree(run, batch[i], values[2 * i], values[(2 * i) + 1], reads_left);
      if (ops.empty())
        all = false;
      else if (!accept(std::move(ops)))
        return false;
    }
  }
  return all;
}

}  // namespace cantle::respgate
