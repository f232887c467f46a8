// RunBuilder: appends rows, in key order, to a sorted run.
#pragma once

#include <string>
#include <vector>

#include "lib/store/index/runs/run_format.h"
#include "lib/store/index/runs/run_list.h"

namespace cantle::store {

class RunBuilder {
 public:
  // `run` must stay in place until finish().
  RunBuilder(WriteTxn& tree, Run& run, uint32_t block_bytes)
      : tree_(tree), run_(run), block_bytes_(block_bytes), last_(run.last), block_low_(last_), filter_low_(last_) {}

  const std::string& last() const { return last_; }
  base::Status add(const KeyValue& row);  // requires row.key > last()
  // Makes the rows visible.
  base::Status finish();

 private:
  base::Status put_tile(TileKind kind, std::string& low, const std::string& body);
  base::Status end_block();
  base::Status end_filter();

  WriteTxn& tree_;
  Run& run_;
  uint32_t block_bytes_;
  std::string last_, block_low_, filter_low_;
  RunBlockBuilder block_;
  std::vector<base::Hash128> filter_keys_;
};

}  // namespace cantle::store
