// ReaderQueue: the requests for snapshots of one table at their coordinator, which takes one mark at a time for them.
//
// Readers that are waiting when a mark starts can share it, because its instant is later than all their requests. A
// reader that arrives during a mark waits for the next. Only readers of one principal and of the same partitions share,
// so that none depends on a partition that it does not read.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/common/model/messages/mark_messages.h"

namespace cantle::proto::marks {

class ReaderQueue {
 public:
  // Shorter than a client's wait for the reply, so that no snapshot is taken for a reader that has given up.
  static constexpr base::Duration kReaderWaitMax = std::chrono::seconds(1);
  static constexpr size_t kNumbersMax = 65536;  // readers times partitions of one mark; bounds the servers' replies

  struct Reader {
    uint64_t id = 0;
    model::MarkRequest request{};  // of one table
    std::string principal{};
    model::Interval span{};  // the keys of the partitions that it reads
    size_t partitions = 1;
    base::Instant arrived{};
  };
  struct Start {
    uint64_t id = 0;
    model::MarkRequest request;
    std::string principal;
  };
  struct Reply {
    uint64_t id = 0;
    base::Result<model::Mark> mark;
  };

  void add(Reader reader);
  // The mark to take now, if any. Pass its ID and result to finish(), which ignores a result that is overdue.
  std::optional<Start> start(base::Instant now);
  std::vector<Reply> finish(uint64_t id, const base::Result<model::Mark>& mark, base::Instant now);
  std::vector<Reply> refuse_overdue(base::Instant now);

  // When to call refuse_overdue() and start() again.
  std::optional<base::Instant> wake_at() const;
  // A new queue would behave the same.
  bool idle(base::Instant now) const;

 private:
  bool can_share(const Reader& first, const Reader& other, base::Instant now) const;

  std::vector<Reader> waiting_, sharing_;
  base::Instant started_{}, overdue_at_{}, same_keys_until_{};
  std::optional<base::Instant> rested_at_;
};

}  // namespace cantle::proto::marks
