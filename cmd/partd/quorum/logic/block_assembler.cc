#include "cmd/partd/quorum/logic/block_assembler.h"

#include <utility>

namespace cantle::proto::quorum {

std::optional<std::string> BlockAssembler::add(base::Instant now, const model::AssignmentId& replica,
                                               const model::BlockHeader& header, uint64_t offset,
                                               std::string_view bytes) {
  if (offset == 0) {
    std::erase_if(partial_, [&](const auto& entry) {
      const bool drop = entry.first == replica || now - entry.second.grown >= kAssemblingMost;
      if (drop) reserved_ -= entry.second.header.length;
      return drop;
    });
    if (reserved_ + header.length > bytes_max_) return std::nullopt;
    reserved_ += header.length;
    partial_.emplace(replica, Partial{header, now, {}}).first->second.payload.reserve(header.length);
  }
  const auto it = partial_.find(replica);
  if (it == partial_.end() || it->second.header != header) return std::nullopt;
  auto& payload = it->second.payload;
  if (offset != payload.size() || bytes.size() > header.length - payload.size()) return std::nullopt;
  payload.append(bytes);
  it->second.grown = now;
  if (payload.size() < header.length) return std::nullopt;
  reserved_ -= header.length;
  return std::move(partial_.extract(it).mapped().payload);
}

}  // namespace cantle::proto::quorum
