// JournalReader::read() for tests, which keep the blocks.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "cmd/replpush/journal_reader.h"

namespace cantle::store {

struct CopiedLog : LogPart {
  std::vector<model::Block> blocks;
};

inline base::Result<CopiedLog> copy_log(JournalReader& reader, const model::PartitionId& partition, model::Lsn from,
                                        size_t max_bytes) {
  std::vector<model::Block> blocks;
  const auto keep = [&](const model::BlockHeader& header, std::string_view payload) -> base::Result<bool> {
    blocks.push_back({header, std::string(payload)});
    return true;
  };
  TRY_ASSIGN(const auto part, reader.read(partition, from, max_bytes, keep));
  return CopiedLog{part, std::move(blocks)};
}

}  // namespace cantle::store
