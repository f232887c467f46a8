#include "lib/control/copy/batch_writer.h"

#include <utility>

#include "lib/client/marker.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/expiry.h"

namespace cantle::client {

constexpr base::Duration kBatchReplySlack = std::chrono::seconds(5);  // each request ends at its own deadline

base::Status BatchWriter::add(const RecordView& record) {
  const auto value = record.value.value_or("");
  batch_.push_back({record.value ? model::Op::put : model::Op::del, std::string(mapping_.user_key(record.key)),
                    std::string(value), model::expiry_field(record.expires_ms)});
  bytes_ += record.key.size() + value.size();
  const bool full = bytes_ >= replies_->transfer.chunk(limits_.bytes, 1) || batch_.size() >= limits_.records;
  return full ? send(limits_.in_flight - 1) : base::ok();
}

base::Status BatchWriter::send(size_t pending_max) {
  auto& loop = client_.loop();
  auto& transfer = replies_->transfer;
  if (!batch_.empty()) {
    const auto ticket = transfer.sent(loop.refresh_now(), std::exchange(bytes_, 0));
    // A TTL of 0 keeps the table's default from applying.
    fenced_batch(client_, table_, fence_, std::exchange(batch_, {}),
                 {.level = model::Level::majority, .timeout = timeout_, .may_divide = true, .ttl_ms = 0},
                 [replies = replies_, &loop, ticket](const base::Result<model::WriteReply>& reply) {
                   if (reply) return replies->transfer.delivered(loop.now(), ticket);
                   replies->transfer.cancel(ticket);
                   if (replies->status) replies->status = base::fail(reply.error());
                 });
  }
  if (!loop.run_for(timeout_ + kBatchReplySlack,
                    [&] { return transfer.messages() <= pending_max && transfer.has_room(); }))
    return base::fail(base::Code::unavailable, "timed out writing to table " + table_);
  return replies_->status;
}

}  // namespace cantle::client
