// LogTrash: saves blocks truncated from quorum logs in the trash directory and expires them.
#pragma once

#include <vector>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

// The file for the blocks that this truncation removes.
std::string cut_path(const model::PartitionId& partition, const Frame& truncate);
bool is_log_trash(std::string_view file_name);

class LogTrash {
 public:
  LogTrash(const Environment& env, Catalog& catalog, Journal& journal, Health& health)
      : env_(env), catalog_(catalog), journal_(journal), health_(health) {}

  // `blocks`, in the order of the log, were cut by the truncate of that frame.
  void put_aside(Log& log, const Frame& truncate, std::vector<TailBlock> blocks);
  void write_cut_offs();
  void expire_cut_offs(bool all);

  uint64_t cut_blocks() const { return cut_blocks_; }

 private:
  void write_file(const model::PartitionId& partition, const std::string& path, const std::vector<TailBlock>& blocks);

  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;
  Health& health_;

  uint64_t cut_blocks_ = 0;
  base::Instant last_sweep_{};
};

}  // namespace cantle::store
