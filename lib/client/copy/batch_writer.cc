#include "lib/client/copy/batch_writer.h"

#include <utility>

#include "lib/client/marker.h"
#include "lib/io/loop.h"
#include "lib/model/expiry.h"

namespace cantle::client {

constexpr base::Duration kBatchReplySlack = std::chrono::seconds(5);  // each request ends at its own deadline

base::Status BatchWriter::add(const RecordView& record) {
  const auto value = record.value.value_or("");
  batch_.push_back({record.value ? model::Op::put : model::Op::del, std::string(mapping_.user_key(record.key)),
                    std::string(value), model::expiry_field(record.expires_ms)});
  bytes_ += record.key.size() + value.size();
  return bytes_ < limits_.bytes && batch_.size() < limits_.records ? base::ok() : send(limits_.in_flight - 1);
}

base::Status BatchWriter::send(size_t pending_max) {
  client_.loop().refresh_now();
  if (!batch_.empty()) {
    bytes_ = 0;
    replies_->pending++;
    // A TTL of 0 keeps the table's default from applying.
    fenced_batch(client_, table_, fence_, std::exchange(batch_, {}),
                 {.level = model::Level::majority, .timeout = timeout_, .may_divide = true, .ttl_ms = 0},
                 [replies = replies_](const base::Result<model::WriteReply>& reply) {
                   replies->pending--;
                   if (!reply && replies->status) replies->status = base::fail(reply.error());
                 });
  }
  if (!client_.loop().run_for(timeout_ + kBatchReplySlack, [&] { return replies_->pending <= pending_max; }))
    return base::fail(base::Code::unavailable, "timed out writing to table " + table_);
  return replies_->status;
}

}  // namespace cantle::client
