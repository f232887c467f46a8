// BlockAssembler: joins the pipe.part messages of large blocks, one block at a time for each replica.
//
// A block with a missing or misplaced part is dropped, like a lost pipe.block: the leader sends it again in one piece.
// The payload's checksum is verified when the block is appended.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "lib/common/base/time.h"
#include "lib/common/model/block.h"
#include "lib/common/model/ids.h"

namespace cantle::proto::quorum {

constexpr size_t kAssemblingBytesMax = size_t{64} << 20;  // of all incomplete blocks
// An incomplete block that has not grown for this long is dropped when any other begins.
constexpr base::Duration kAssemblingMost = std::chrono::seconds(2);

class BlockAssembler {
 public:
  // Returns the payload when it is complete.
  std::optional<std::string> add(base::Instant now, const model::AssignmentId& replica,
                                 const model::BlockHeader& header, uint64_t offset, std::string_view bytes);
  size_t reserved_bytes() const { return reserved_; }
  void limit_bytes(size_t bytes) { bytes_max_ = std::min(bytes_max_, bytes); }

 private:
  struct Partial {
    model::BlockHeader header;
    base::Instant grown{};
    std::string payload;
  };
  std::map<model::AssignmentId, Partial> partial_;
  size_t reserved_ = 0, bytes_max_ = kAssemblingBytesMax;
};

}  // namespace cantle::proto::quorum
