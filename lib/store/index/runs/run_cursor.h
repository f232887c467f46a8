// MergedCursor: iterates over adjacent runs, and optionally the tree, as if they were one database. The newest row of
// each key wins.
//
// A damaged block fails a move as a damaged row of the tree does (checked_index.h). Where it is skipped instead, so are
// the older rows that it may have replaced.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "lib/store/index/runs/run_reader.h"

namespace cantle::store {

struct DamagedBlock {
  size_t run = 0;
  model::Interval keys;
};

class MergedCursor final : public Cursor {
 public:
  // The runs at positions [from, to). `tree`: a cursor of Db::records, or null.
  MergedCursor(RunReader& reader, size_t from, size_t to, std::unique_ptr<Cursor> tree);
  ~MergedCursor() override;

  base::Result<std::optional<KeyValue>> seek(std::string_view key) override { return start(key, true); }
  base::Result<std::optional<KeyValue>> seek_before(std::string_view key) override { return start(key, false); }
  base::Result<std::optional<KeyValue>> next() override { return move(true); }
  base::Result<std::optional<KeyValue>> prev() override { return move(false); }
  void limit_checks(std::string_view begin, std::string_view end) override;

  const std::vector<DamagedBlock>& damage() const { return damage_; }
  // Bytes of the rows of a run that the cursor has moved past, including replaced ones.
  uint64_t passed(size_t run) const;

 private:
  class Input;
  base::Result<std::optional<KeyValue>> start(std::string_view key, bool forward);
  base::Result<std::optional<KeyValue>> move(bool forward);
  base::Status pass(std::string_view key);
  base::Result<std::optional<KeyValue>> pick();
  base::Result<bool> hidden(size_t run, std::string_view key);
  base::Status found_damage(DamagedBlock block);

  RunReader& reader_;
  size_t from_;
  std::vector<Input> inputs_;
  std::unique_ptr<Cursor> tree_;
  std::vector<std::optional<KeyValue>> heads_;  // of each input, then of the tree
  std::optional<KeyValue> row_;
  bool forward_ = true;
  std::string_view begin_, end_;
  std::vector<DamagedBlock> damage_;
};

}  // namespace cantle::store
