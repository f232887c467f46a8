// Reads a range from one instant without snapshots, as logic/instant_plan.h decides. Internal to lib/client.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lib/client/scan/instant_read.h"
#include "lib/client/scan/read_ahead.h"
#include "lib/common/io/task.h"

namespace cantle::client {

struct SmallRead {
  struct Reply {
    size_t end = 0;  // of its records in `page`
    std::string cursor;
    model::Lsn lsn;
  };
  model::ScanReply page;
  std::vector<Reply> replies;  // of which the page was joined
};
// Empty: the read needs snapshots.
using SmallPage = std::optional<SmallRead>;

// Reads up to `limit` records as one page of `size`. With a limit of 0, the page is the whole range, and `size` must be
// exact. `request.limit` is ignored.
io::Task<SmallPage> scan_small(Client& client, size_t partitions, model::ScanRequest request, uint64_t limit,
                               PageSize size, ReadDeadline deadline);

}  // namespace cantle::client
