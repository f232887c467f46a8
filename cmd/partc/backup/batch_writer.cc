#include "cmd/partc/backup/batch_writer.h"

#include <utility>

#include "cmd/partc/tool.h"
#include "lib/client/marker.h"
#include "lib/io/loop.h"
#include "lib/model/expiry.h"

namespace cantle::backup {

constexpr size_t kBatchBytes = size_t{256} << 10, kBatchRecords = 2048, kBatchesInFlight = 8;

base::Status BatchWriter::add(const Record& record) {
  const auto value = record.value.value_or("");
  batch_.push_back({record.value ? model::Op::put : model::Op::del, std::string(mapping_.user_key(record.key)),
                    std::string(value), model::expiry_field(record.expires_ms)});
  bytes_ += record.key.size() + value.size();
  return bytes_ < kBatchBytes && batch_.size() < kBatchRecords ? base::ok() : send(kBatchesInFlight - 1);
}

base::Status BatchWriter::send(size_t pending_max) {
  client_.loop().refresh_now();
  if (!batch_.empty()) {
    bytes_ = 0;
    replies_->pending++;
    // A TTL of 0 keeps the table's default from applying.
    client::fenced_batch(client_, table_, fence_, std::exchange(batch_, {}),
                         {.level = model::Level::majority, .timeout = timeout_, .may_divide = true, .ttl_ms = 0},
                         [replies = replies_](const base::Result<model::WriteReply>& reply) {
                           replies->pending--;
                           if (!reply && replies->status) replies->status = base::fail(reply.error());
                         });
  }
  if (!client_.loop().run_for(timeout_ + partc::kSlack, [&] { return replies_->pending <= pending_max; }))
    return base::fail(base::Code::unavailable, "timed out writing to table " + table_);
  return replies_->status;
}

}  // namespace cantle::backup
