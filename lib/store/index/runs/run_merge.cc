#include "lib/store/index/runs/run_merge.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "lib/store/index/runs/run_builder.h"
#include "lib/store/index/runs/run_eraser.h"

namespace cantle::store {
namespace {

// Positions in the list. The inputs are those after `output` and before `end`.
struct RunMerge {
  size_t output = 0, end = 0;
};

// The lowest rows of a merge's inputs, copied because writes invalidate views.
struct MergeBatch {
  std::string bytes;
  std::vector<std::pair<size_t, size_t>> sizes;  // of each key and value
  std::optional<std::string> next_key;           // nothing: the inputs are exhausted
  std::vector<uint64_t> passed;                  // bytes, of each input
  std::vector<DamagedBlock> damage;
};

void start_merge(RunList& list, const MergePlan& plan) {
  Run output;
  output.id = list.next_id++;
  output.purges = plan.purge;
  for (size_t i = plan.from; i < plan.from + plan.count; i++) {
    list.runs[i].into = output.id;
    output.shadows += std::exchange(list.runs[i].shadows, 0);
  }
  if (plan.purge) output.shadows = 0;
  list.runs.insert(list.runs.begin() + static_cast<ptrdiff_t>(plan.from), output);
}

// Short merges go first, so that runs do not pile up behind a long one.
std::optional<RunMerge> smallest_merge(const RunList& list) {
  std::optional<RunMerge> best;
  uint64_t least = UINT64_MAX;
  for (size_t i = 0; i < list.runs.size(); i++) {
    if (!list.is_output(i)) continue;
    uint64_t left = 0;
    size_t end = i + 1;
    for (; end < list.runs.size() && list.runs[end].into == list.runs[i].id; end++) left += list.runs[end].bytes;
    if (left < least) best = RunMerge{i, end};
    least = std::min(least, left);
  }
  return best;
}

base::Result<MergeBatch> read_batch(RunReader& reader, const RunMerge& merge, uint64_t bytes_max) {
  MergeBatch batch;
  MergedCursor cursor(reader, merge.output + 1, merge.end, nullptr);
  TRY_ASSIGN(auto row, cursor.seek(""));
  // The inputs may hold a replaced row each for every row that is returned.
  const auto passed = [&] {
    uint64_t sum = 0;
    for (size_t i = merge.output + 1; i < merge.end; i++) sum += cursor.passed(i);
    return sum;
  };
  while (row && passed() < bytes_max) {
    batch.bytes.append(row->key).append(row->value);
    batch.sizes.emplace_back(row->key.size(), row->value.size());
    TRY_ASSIGN(row, cursor.next());
  }
  if (row) batch.next_key = row->key;
  for (size_t i = merge.output + 1; i < merge.end; i++) batch.passed.push_back(cursor.passed(i));
  batch.damage = cursor.damage();
  return batch;
}

// Deletes rows from the tree, for ascending keys of which it usually has few.
class TreePurger {
 public:
  explicit TreePurger(WriteTxn& tree) : tree_(tree) {}
  base::Status purge(std::string_view key) {
    if (exhausted_ || key < next_) return base::ok();
    TRY_ASSIGN(auto cursor, tree_.cursor(Db::records));
    TRY_ASSIGN(const auto row, cursor->seek(key));
    exhausted_ = !row;
    if (row) next_ = row->key;
    cursor.reset();
    return next_ == key ? tree_.del(Db::records, key) : base::ok();
  }

 private:
  WriteTxn& tree_;
  std::string next_;
  bool exhausted_ = false;
};

base::Status write_batch(WriteTxn& tree, Run& output, const MergeBatch& batch, uint32_t block_bytes) {
  RunBuilder builder(tree, output, block_bytes);
  TreePurger purger(tree);
  std::string_view rest = batch.bytes;
  for (const auto& [key_size, value_size] : batch.sizes) {
    const KeyValue row{rest.substr(0, key_size), rest.substr(key_size, value_size)};
    rest.remove_prefix(key_size + value_size);
    TRY(builder.add(row));
    if (output.purges) TRY(purger.purge(row.key));
  }
  return builder.finish();
}

}  // namespace

base::Status advance_merges(WriteTxn& tree, RunReader& reader, const MergeStep& step) {
  auto& runs = reader.list().runs;
  if (const auto plan = plan_merge(reader.list(), step.conditions)) start_merge(reader.list(), *plan);
  const auto merge = smallest_merge(reader.list());
  if (!merge) return base::ok();
  RunEraser eraser(tree, reader);
  TRY_ASSIGN(const auto batch, read_batch(reader, *merge, step.bytes));
  for (const auto& block : batch.damage) TRY(eraser.discard(block));
  if (!batch.damage.empty()) return base::ok();  // the next step reads what is left

  Run& output = runs[merge->output];
  TRY(write_batch(tree, output, batch, step.block_bytes));
  bool finished = !batch.next_key;
  uint64_t passed = 0;
  for (size_t i = 0; i < batch.passed.size(); i++) {
    Run& input = runs[merge->output + 1 + i];
    input.first = std::max(input.first, batch.next_key.value_or(input.last + '\0'));
    input.bytes -= std::min(input.bytes, batch.passed[i]);
    passed += batch.passed[i];
    for (const auto kind : {TileKind::filter, TileKind::block}) {
      TRY_ASSIGN(const bool trimmed, eraser.trim(input, kind, 16 + step.bytes / 1024));
      finished = finished && trimmed;
    }
  }
  output.shadows -= std::min(output.shadows, passed - batch.bytes.size());
  if (!finished) return base::ok();
  output.purges = false;
  const size_t from = merge->output + (output.last.empty() ? 0 : 1);
  runs.erase(runs.begin() + static_cast<ptrdiff_t>(from), runs.begin() + static_cast<ptrdiff_t>(merge->end));
  return base::ok();
}

}  // namespace cantle::store
