#include "lib/store/index/overlay.h"

#include <sys/mman.h>

#include <absl/container/btree_set.h>
#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <cstring>
#include <new>
#include <optional>
#include <type_traits>

#include "lib/common/base/bytes.h"
#include "lib/common/base/check.h"
#include "lib/common/base/compare.h"
#include "lib/store/disk/disk.h"

namespace cantle::store {
namespace {

constexpr size_t kFirstSlab = size_t{16} << 10;  // each is twice the one before …
constexpr size_t kSlab = size_t{1} << 20;        // … up to this
constexpr size_t kSmallSlab = size_t{256} << 10;  // the limit for small records: populating a slab blocks the loop
constexpr size_t kKeepUnsorted = 4096;           // room for that many is kept
constexpr size_t kNodeBytes = 24;                // of a tree, an entry, about

// Eight bytes as a number that orders as they do.
uint64_t number_of(std::string_view bytes) {
  if (bytes.size() >= 8) return base::load_be<uint64_t>(bytes.data());
  char padded[8] = {};
  std::memcpy(padded, bytes.data(), bytes.size());
  return base::load_be<uint64_t>(padded);
}

size_t shared(std::string_view a, std::string_view b) {
  return static_cast<size_t>(
      std::mismatch(a.begin(), a.begin() + static_cast<ptrdiff_t>(std::min(a.size(), b.size())), b.begin()).first -
      a.begin());
}

// What a tree holds. The record of a key may be replaced by a newer one in place: its key is the same.
struct Slot {
  mutable uint64_t prefix;
  mutable const Entry* entry;
};
struct Wanted {
  uint64_t prefix;
  std::string_view key;
};

// An entry is looked at only where the prefixes are equal.
struct Less {
  using is_transparent = void;
  using absl_btree_prefer_linear_node_search = std::true_type;  // a node has few slots, and scanning them prefetches
  bool operator()(const Slot& a, const Slot& b) const {
    return a.prefix != b.prefix ? a.prefix < b.prefix : base::compare_bytes(a.entry->key(), b.entry->key()) < 0;
  }
  bool operator()(const Slot& a, const Wanted& b) const {
    return a.prefix != b.prefix ? a.prefix < b.prefix : base::compare_bytes(a.entry->key(), b.key) < 0;
  }
  bool operator()(const Wanted& a, const Slot& b) const {
    return a.prefix != b.prefix ? a.prefix < b.prefix : base::compare_bytes(a.key, b.entry->key()) < 0;
  }
};

// What stands behind the key of an entry whose value was left in the journal.
struct Left {
  File* file;
  uint64_t offset;
  uint32_t crc;
};

// Keys mostly begin alike. What tells one from another without a look at itself, which is elsewhere in memory, are the
// bytes behind that.
struct Tree : absl::btree_set<Slot, Less> {
  std::optional<std::string> common;  // all keys begin with it; none: there are no keys

  // Of a key that begins otherwise: one that is no wrong answer, as the keys themselves are asked where two are equal.
  uint64_t prefix_of(std::string_view key) const {
    if (!common) return 0;
    if (key.starts_with(*common)) return number_of(key.substr(common->size()));
    return key < *common ? 0 : UINT64_MAX;
  }
  // Shortens `common` to fit a new key, and returns the key's prefix.
  uint64_t note(std::string_view key) {
    if (!common) common.emplace(key);
    const auto same = shared(*common, key);
    if (same != common->size()) {
      common->resize(same);
      for (const auto& slot : *this) slot.prefix = number_of(slot.entry->key().substr(same));
    }
    return number_of(key.substr(same));
  }
};

}  // namespace

Arena::~Arena() {
  for (const auto& slab : slabs_) ::munmap(slab.data, slab.size);
}

void* Arena::take(size_t size) {
  size = (size + 7) / 8 * 8;
  if (slabs_.empty() || used_ + size > slabs_.back().size) {
    const size_t most = std::clamp(16 * size, kSmallSlab, kSlab);
    const size_t slab = std::max(size, slabs_.empty() ? kFirstSlab : std::min(2 * slabs_.back().size, most));
    void* data = ::mmap(nullptr, slab, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
    CHECK(data != MAP_FAILED);
    slabs_.push_back({static_cast<char*>(data), slab});
    full_ += used_;
    used_ = 0;
  }
  char* at = slabs_.back().data + used_;
  used_ += size;
  base::Footprint::prefetch(at + size, std::min<size_t>(size, 256));  // for the next record
  return at;
}

struct Half::Trees {
  struct Put {
    model::ExtentId extent;
    uint32_t common;  // the length of the tree's common part when the prefix was computed
    Tree* tree;
    Slot slot;
  };
  absl::flat_hash_map<uint32_t, std::unique_ptr<Tree>> of;  // by extent
  std::vector<Put> unsorted;
  // For each entry that was settled while a Moment existed: its generation, and the entry that it replaced, if any.
  absl::flat_hash_map<const Entry*, std::pair<uint64_t, const Entry*>> replaced;
  uint64_t generation = 0;
  std::weak_ptr<void> moments;

  const Tree* find(model::ExtentId extent) const {
    const auto it = of.find(extent.value);
    return it == of.end() ? nullptr : it->second.get();
  }
  Tree& for_put(model::ExtentId extent) {
    if (!unsorted.empty() && unsorted.back().extent == extent) return *unsorted.back().tree;
    auto& tree = of[extent.value];
    if (!tree) tree = std::make_unique<Tree>();
    return *tree;
  }
};

Half::Half() : trees_(std::make_unique<Trees>()) {}
Half::~Half() = default;

size_t Half::unsorted() const { return trees_->unsorted.size(); }
uint64_t Half::bytes() const {
  return arena_.used() + (records_ + unsorted() + trees_->replaced.capacity()) * kNodeBytes;
}

Half::Moment Half::moment() {
  auto alive = trees_->moments.lock();
  if (!alive) trees_->moments = alive = std::make_shared<bool>();
  return {trees_->generation++, std::move(alive)};
}

const Entry* Half::entry_at(const Moment& moment, const Entry* entry) const {
  while (entry != nullptr && moment.generation < trees_->generation && !trees_->replaced.empty()) {
    const auto it = trees_->replaced.find(entry);
    if (it == trees_->replaced.end() || it->second.first <= moment.generation) break;
    entry = it->second.second;
  }
  return entry;
}

Entry* Half::make(const model::RecordView& r, bool newest, const PayloadPlace* left) {
  const size_t behind = left != nullptr ? sizeof(Left) : r.value.size();
  auto* entry =
      new (arena_.take(sizeof(Entry) + r.key.size() + behind + (r.expires_ms != 0 ? sizeof r.expires_ms : 0))) Entry;
  entry->value_size = static_cast<uint32_t>(r.value.size());
  entry->key_size = static_cast<uint16_t>(r.key.size());
  entry->deleted = r.op == model::Op::del;
  entry->newest = newest;
  entry->flags = r.flags;
  entry->version = r.version;
  char* bytes = reinterpret_cast<char*>(entry + 1);
  std::memcpy(bytes, r.key.data(), r.key.size());
  entry->expires = r.expires_ms != 0;
  if (entry->expires) std::memcpy(bytes + r.key.size() + behind, &r.expires_ms, sizeof r.expires_ms);
  if (left != nullptr) {
    entry->left = true;
    const Left where{left->file.get(), left->offset + static_cast<uint64_t>(r.value.data() - left->bytes),
                     base::crc32c(r.value)};
    std::memcpy(bytes + r.key.size(), &where, sizeof where);
    if (files_.empty() || files_.back() != left->file) files_.push_back(left->file);
  } else if (!r.value.empty()) {
    std::memcpy(bytes + r.key.size(), r.value.data(), r.value.size());
  }
  return entry;
}

base::WallMs Entry::expires_ms() const {
  base::WallMs ms = 0;
  if (expires) std::memcpy(&ms, bytes() + key_size + (left ? sizeof(Left) : value_size), sizeof ms);
  return ms;
}

base::Result<std::string_view> Entry::value(std::string& buffer) const {
  if (!left) return std::string_view(bytes() + key_size, value_size);
  Left where{};
  std::memcpy(&where, bytes() + key_size, sizeof where);
  buffer.resize(value_size);
  TRY_ASSIGN(const size_t got, where.file->read(where.offset, buffer.data(), buffer.size()));
  buffer.resize(got);
  if (got != value_size || base::crc32c(buffer) != where.crc)
    return base::fail(base::Code::corrupt,
                      "journal: the value at segment offset " + std::to_string(where.offset) + " is corrupt");
  return std::string_view(buffer);
}

void Half::put(model::ExtentId extent, const model::RecordView& r, bool newest, const PayloadPlace* left) {
  Tree& tree = trees_->for_put(extent);
  const Slot slot{tree.note(r.key), make(r, newest, left)};  // now, while the key is in the CPU cache
  trees_->unsorted.push_back({extent, static_cast<uint32_t>(tree.common->size()), &tree, slot});
}

void Half::footprint(model::ExtentId extent, base::Footprint& f) const { f.add_entry(trees_->of, extent.value); }

void Half::settle(const Half* older) {
  auto& puts = trees_->unsorted;
  if (puts.empty()) return;
  for (const auto& put : puts)
    if (put.common != put.tree->common->size()) put.slot.prefix = put.tree->prefix_of(put.slot.entry->key());
  // Of one key the newest version first.
  std::sort(puts.begin(), puts.end(), [](const Trees::Put& a, const Trees::Put& b) {
    if (a.extent != b.extent) return a.extent < b.extent;
    if (a.slot.prefix != b.slot.prefix) return a.slot.prefix < b.slot.prefix;
    const int order = a.slot.entry->key().compare(b.slot.entry->key());
    return order != 0 ? order < 0 : a.slot.entry->version > b.slot.entry->version;
  });
  const bool remembers = !trees_->moments.expired();
  if (!remembers && !trees_->replaced.empty()) decltype(trees_->replaced)().swap(trees_->replaced);
  const Trees::Put* last = nullptr;
  for (const auto& put : puts) {
    const auto& slot = put.slot;
    const bool same_extent = last != nullptr && last->extent == put.extent;
    if (same_extent && last->slot.prefix == slot.prefix && last->slot.entry->key() == slot.entry->key()) continue;
    Tree* tree = put.tree;
    last = &put;
    if (older != nullptr && !slot.entry->newest) {
      const Entry* held = older->find(put.extent, slot.entry->key());
      if (held != nullptr && held->version >= slot.entry->version) continue;
    }
    const auto it = tree->empty() || Less()(*tree->rbegin(), slot) ? tree->end() : tree->lower_bound(slot);
    const bool exists = it != tree->end() && !Less()(slot, *it);
    if (remembers) trees_->replaced[slot.entry] = {trees_->generation, exists ? it->entry : nullptr};
    if (exists) {
      if (it->entry->version < slot.entry->version) it->entry = slot.entry;
      continue;
    }
    tree->insert(it, slot);
    records_++;
  }
  puts.clear();
  if (puts.capacity() > kKeepUnsorted) puts.shrink_to_fit();
}

const Entry* Half::find(model::ExtentId extent, std::string_view key) const {
  const Tree* tree = trees_->find(extent);
  if (tree == nullptr) return nullptr;
  const auto it = tree->find(Wanted{tree->prefix_of(key), key});
  return it == tree->end() ? nullptr : it->entry;
}

std::vector<model::ExtentId> Half::extents() const {
  std::vector<model::ExtentId> out;
  out.reserve(trees_->of.size());
  for (const auto& [extent, tree] : trees_->of) out.push_back({extent});
  std::sort(out.begin(), out.end());
  return out;
}

struct Half::Walk::Impl {
  const Tree* tree = nullptr;
  Tree::const_iterator at;
  const Entry* here() const { return at == tree->end() ? nullptr : at->entry; }
};

Half::Walk::Walk(const Half& half, model::ExtentId extent) : impl_(std::make_unique<Impl>()) {
  impl_->tree = half.trees_->find(extent);
  if (impl_->tree != nullptr) impl_->at = impl_->tree->end();
}
Half::Walk::~Walk() = default;
Half::Walk::Walk(Walk&&) noexcept = default;

const Entry* Half::Walk::seek(std::string_view key) {
  if (impl_->tree == nullptr) return nullptr;
  impl_->at = impl_->tree->lower_bound(Wanted{impl_->tree->prefix_of(key), key});
  return impl_->here();
}

const Entry* Half::Walk::seek_before(std::string_view key) {
  if (impl_->tree == nullptr) return nullptr;
  impl_->at = key.empty() ? impl_->tree->end() : impl_->tree->lower_bound(Wanted{impl_->tree->prefix_of(key), key});
  return prev();
}

const Entry* Half::Walk::next() {
  if (impl_->tree == nullptr || impl_->at == impl_->tree->end()) return nullptr;
  ++impl_->at;
  // Entries are stored in arrival order, so each step would wait for memory.
  if (auto ahead = impl_->at; ahead != impl_->tree->end() && ++ahead != impl_->tree->end())
    for (const size_t line : {0, 64, 128}) __builtin_prefetch(reinterpret_cast<const char*>(ahead->entry) + line);
  return impl_->here();
}

const Entry* Half::Walk::prev() {
  if (impl_->tree == nullptr) return nullptr;
  if (impl_->at == impl_->tree->begin()) {
    impl_->at = impl_->tree->end();
    return nullptr;
  }
  --impl_->at;
  return impl_->at->entry;
}

Held Overlay::find(model::ExtentId extent, std::string_view key) const {
  settle();
  // The active half never holds an older version than the sealed one: settle() saw to it.
  if (const Entry* entry = active_->find(extent, key)) return {entry, entry->newest && active_->trusted()};
  if (!sealed_) return {};
  const Entry* entry = sealed_->find(extent, key);
  return {entry, entry != nullptr && entry->newest && sealed_->trusted()};
}

void Overlay::distrust() {
  active_->distrust();
  if (sealed_) sealed_->distrust();
}

OverlaySnapshot Overlay::snapshot() const {
  settle();
  return {active_, sealed_, active_->moment()};
}

std::shared_ptr<Half> Overlay::seal() {
  CHECK(!sealed_);
  settle();
  sealed_ = std::exchange(active_, std::make_shared<Half>());
  return sealed_;
}

}  // namespace cantle::store
