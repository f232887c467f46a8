#include "cmd/partd/push/push_writes.h"

#include "cmd/partd/engine/log/appender.h"
#include "cmd/partd/engine/replicas.h"
#include "lib/common/base/check.h"
#include "lib/common/base/testing.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/block.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {

namespace {

// model::PushWrite without a copy of the records.
struct PushWriteView {
  const model::Envelope& envelope;
  std::string_view records;
  uint32_t count;
  uint64_t wall_ms;
  const model::Version& settled;
  CANTLE_FIELDS(envelope, records, count, wall_ms, settled)
};

}  // namespace

push::RequestId PushWrites::add(rpc::Responder responder) {
  requests_.emplace(++last_id_, Pending{std::move(responder)});
  return last_id_;
}

void PushWrites::perform(push::Gather& e, const Write& write) {
  requests_.at(e.request).responder.set_partition(e.log);
  auto& batch = batches_[e.batch];
  model::RecordView record;
  record.version = e.version;
  // Counted from the version, so that a retry on another server stores the same record.
  const auto expires_ms =
      model::expiry_after(write.request.ttl_ms.value_or(0), write.clock.time_of_version(e.version.ms()));
  for (const auto& op : write.request.ops) {
    record.op = op.op;
    record.key = op.key;
    record.value = op.value;
    if (write.request.kind == model::WriteKind::expire) {
      record.version = model::expiry_version(op.version);
      record.expires_ms = op.expires_ms.value_or(0);
    } else {
      record.expires_ms = op.op == model::Op::put ? op.expires_ms.value_or(expires_ms) : 0;
    }
    wire::append_record(batch.payload, record);
  }
  batch.count += static_cast<uint32_t>(write.request.ops.size());
}

void PushWrites::perform(push::Append& e) {
  auto& batch = batches_[e.batch];
  auto point = std::make_shared<model::LogPoint>();
  const auto done = [this, id = e.batch, point](base::Result<model::Lsn> durable) {
    CRASH_POINT("partd.durable");
    if (durable)
      input_(push::Appended{id, *point});
    else
      input_(push::Appended{id, base::fail(later(durable.error()))});
  };
  auto lsn = engine_.appender().append(e.log, batch.payload, done);
  if (!lsn) {
    batch.refused = true;
    return input_(push::Appended{e.batch, base::fail(std::move(lsn).error())});
  }
  *point = *engine_.replicas().log_end(e.log);
}

void PushWrites::perform(push::Send& e) {
  auto it = batches_.find(e.batch);
  if (it == batches_.end() || it->second.refused) return;
  std::string filtered;
  std::string_view records = it->second.payload;
  uint32_t count = it->second.count;
  CRASH_POINT("partd.before_send");
  if (e.only) records = filtered = wire::filter_records(records, *e.only, &count);
  const auto to = e.envelope.to_assignment;
  peers_.links().call(e.to, kRpc.push_write,
                      wire::encode(PushWriteView{e.envelope, records, count, loop_.wall_ms(), e.settled}), e.timeout,
                      [this, batch = e.batch, to](base::Result<std::string_view> answer) {
                        input_(push::SendAnswered{batch, to, rpc::decode_message<model::PushWriteReply>(answer)});
                      });
}

void PushWrites::perform(push::Forget& e) { batches_.erase(e.batch); }

void PushWrites::perform(push::Reply& e) {
  auto node = requests_.extract(e.request);
  if (node.empty()) return;
  CRASH_POINT("partd.reply");
  if (!e.result) return node.mapped().responder.fail(e.result.error());
  answer_.clear();
  wire::Writer w(answer_);
  w.map(e.late ? 3 : 5);
  w.str("version");
  w.bin(e.result->version.view());
  if (e.late) {
    w.str("late");
    w.boolean(true);
  } else {
    w.str("lsn");
    w.uint(e.result->lsn.value);
    w.str("epoch");
    w.uint(e.result->epoch.value);
    w.str("txnseq");
    w.uint(e.result->txnseq.value);
  }
  w.str("clock_ms");
  w.uint(e.clock);
  node.mapped().responder.ok(answer_);
}

void PushWrites::perform(push::Forward& e, const Write& write) {
  auto node = requests_.extract(e.request);
  CHECK(!node.empty());
  peers_.forward(e.to, write.method, write.request.params, e.txnseq, write.request.deadline(),
                 std::move(node.mapped().responder));
}

}  // namespace cantle::partd
