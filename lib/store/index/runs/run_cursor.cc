#include "lib/store/index/runs/run_cursor.h"

#include <algorithm>
#include <utility>

namespace cantle::store {

// The rows of one run, in the direction of its last start().
class MergedCursor::Input {
 public:
  using Row = base::Result<std::optional<KeyValue>>;
  Input(MergedCursor& owner, size_t position)
      : owner_(owner),
        position_(position),
        run_(owner.reader_.runs()[position]),
        tiles_(owner.reader_.tree(), TileKind::block, run_) {}
  uint64_t passed() const { return passed_; }

  Row start(std::string_view key) {
    const bool forward = owner_.forward_;
    const std::string_view first = run_.first, last = run_.last;
    const bool outside = owner_.begin_ < owner_.end_ && (last < owner_.begin_ || first >= owner_.end_);
    if (outside || last.empty() || first > last || (forward ? key > last : !key.empty() && key <= first))
      return std::nullopt;
    const auto from = forward ? std::max(key, first) : key.empty() ? last : std::min(key, last);
    ahead_.reset();
    entered_ = lead_ = 0;
    TRY(enter(tiles_.find(from)));
    if (forward || !key.empty()) at_ = block_.lower_bound(forward ? from : key);
    return settle();
  }

  Row advance(const KeyValue& row) {
    passed_ += row.key.size() + row.value.size();
    at_ = owner_.forward_ ? at_ + 1 : at_ - 1;
    return settle();
  }

 private:
  base::Status enter(const base::Result<Tile>& tile) {
    if (!tile) return base::fail(tile.error());
    tile_ = *tile;
    block_ = RunBlock(tile_.body);
    at_ = owner_.forward_ ? 0 : block_.size();
    if (++entered_ > 2 && owner_.reader_.cold()) read_ahead();
    return tile_.intact ? base::ok() : owner_.found_damage({position_, block_keys(run_, tile_)});
  }

  Row settle() {
    const bool forward = owner_.forward_;
    while (at_ == (forward ? block_.size() : 0)) {
      if (forward ? tile_.high >= run_.last : tile_.low < run_.first) return std::nullopt;
      TRY(enter(forward ? tiles_.next() : tiles_.prev()));
    }
    const auto row = block_[forward ? at_ : at_ - 1];
    if (!forward && row.key < run_.first) return std::nullopt;
    return row;
  }

  // The window grows with the scan, so that a short one reads little that it does not need.
  void read_ahead() {
    constexpr size_t kWindowMax = 64;
    auto& tree = owner_.reader_.tree();
    if (lead_ == 0) {
      ahead_ = tree.cursor(Db::pieces).value_or(nullptr);
      if (!ahead_ || !ahead_->seek(tile_prefix(TileKind::block, run_.id).append(tile_.high))) return;
    } else {
      lead_--;
    }
    for (; lead_ < std::min(2 * entered_, kWindowMax); lead_++) {
      const auto row = (owner_.forward_ ? ahead_->next() : ahead_->prev()).value_or(std::nullopt);
      if (!row) return;
      tree.prefetch_value(row->value);
    }
  }

  MergedCursor& owner_;
  size_t position_;
  const Run& run_;
  TileCursor tiles_;
  Tile tile_;
  RunBlock block_;
  size_t at_ = 0;  // the current row; in reverse, the one after it
  uint64_t passed_ = 0;
  std::unique_ptr<Cursor> ahead_;
  size_t entered_ = 0, lead_ = 0;  // blocks
};

MergedCursor::MergedCursor(RunReader& reader, size_t from, size_t to, std::unique_ptr<Cursor> tree)
    : reader_(reader), from_(from), tree_(std::move(tree)), heads_(to - from + 1) {
  inputs_.reserve(to - from);
  for (size_t i = from; i < to; i++) inputs_.emplace_back(*this, i);
}

MergedCursor::~MergedCursor() = default;

uint64_t MergedCursor::passed(size_t run) const { return inputs_[run - from_].passed(); }

void MergedCursor::limit_checks(std::string_view begin, std::string_view end) {
  begin_ = begin;
  end_ = end;
  if (tree_) tree_->limit_checks(begin, end);
}

// The tree's cursor is never behind this one, so it also fails for every quarantined range on the way.
base::Result<std::optional<KeyValue>> MergedCursor::start(std::string_view key, bool forward) {
  forward_ = forward;
  for (size_t i = 0; i < inputs_.size(); i++) {
    TRY_ASSIGN(heads_[i], inputs_[i].start(key));
  }
  if (tree_) {
    TRY_ASSIGN(heads_.back(), forward ? tree_->seek(key) : tree_->seek_before(key));
  }
  return pick();
}

base::Result<std::optional<KeyValue>> MergedCursor::move(bool forward) {
  if (!row_) return std::nullopt;
  if (forward != forward_) return start(std::string(row_->key).append(forward ? 1 : 0, '\0'), forward);
  TRY(pass(row_->key));
  return pick();
}

base::Status MergedCursor::pass(std::string_view key) {
  for (size_t i = 0; i < heads_.size(); i++) {
    auto& head = heads_[i];
    if (!head || head->key != key) continue;
    TRY_ASSIGN(head, i < inputs_.size() ? inputs_[i].advance(*head) : forward_ ? tree_->next() : tree_->prev());
  }
  return base::ok();
}

base::Result<std::optional<KeyValue>> MergedCursor::pick() {
  for (;;) {
    size_t newest = 0;
    row_.reset();
    for (size_t i = 0; i < heads_.size(); i++) {
      const auto& head = heads_[i];
      if (!head || (row_ && (forward_ ? head->key >= row_->key : head->key <= row_->key))) continue;
      row_ = head;
      newest = i;
    }
    if (!row_ || damage_.empty()) return row_;
    TRY_ASSIGN(const bool skip, hidden(from_ + newest, row_->key));
    if (!skip) return row_;
    TRY(pass(row_->key));
  }
}

base::Result<bool> MergedCursor::hidden(size_t run, std::string_view key) {
  for (const auto& block : damage_) {
    if (block.run >= run || !block.keys.contains(key)) continue;
    TRY_ASSIGN(const bool replaced, reader_.may_contain(block.run, key));
    if (replaced) return true;
  }
  return false;
}

base::Status MergedCursor::found_damage(DamagedBlock block) {
  auto& integrity = *reader_.tree().integrity();
  integrity.note(block.keys);
  const bool skips = integrity.writes() || block.keys.intersect({std::string(begin_), std::string(end_)}).empty();
  damage_.push_back(std::move(block));
  return skips ? base::ok() : base::fail(record_damage());
}

}  // namespace cantle::store
