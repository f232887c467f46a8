#include "lib/client/writes/bulk_writer.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "lib/common/base/bytes.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/messages/txn_messages.h"

namespace cantle::client {
namespace {

// How far the input may run ahead of a write whose partition does not answer.
constexpr size_t kBulkLeadMax = size_t{1} << 22;

bool is_fault_of_write(base::Code code) {
  return code == base::Code::invalid || code == base::Code::too_large || code == base::Code::malformed ||
         code == base::Code::condition_failed;
}

std::vector<model::TxnOp> as_transaction(const std::string& table, std::span<const BulkWrite> writes,
                                         std::vector<model::BatchOp> ops, std::optional<uint64_t> ttl_ms) {
  model::Expect absent;
  absent.absent = true;
  std::vector<model::TxnOp> txn;
  for (const auto& write : writes)
    if (write.only_absent)
      txn.push_back({.op = model::TxnOpKind::check, .table = table, .key = write.key, .expect = absent});
  for (auto& op : ops) {
    auto& write = txn.emplace_back(model::TxnOp{.op = model::TxnOpKind::del, .table = table, .key = std::move(op.key)});
    if (op.op != model::Op::put) continue;
    write.op = model::TxnOpKind::put;
    write.value = std::move(op.value);
    write.expires_ms = op.expires_ms;
    if (!op.expires_ms) write.ttl_ms = ttl_ms;
  }
  return txn;
}

}  // namespace

void write_together(Client& client, const std::string& table, std::span<const BulkWrite> writes,
                    const WriteOptions& options, Done<base::Nothing> done) {
  std::vector<model::BatchOp> ops(writes.begin(), writes.end());
  for (size_t i = 0; i < ops.size(); ++i)
    if (const auto ttl_ms = writes[i].ttl_ms; ttl_ms && !ops[i].expires_ms)
      ops[i].expires_ms = model::expiry_after(*ttl_ms, client.loop().wall_ms());
  if (std::ranges::none_of(writes, &BulkWrite::only_absent))
    return client.batch(table, std::move(ops), options,
                        [done = std::move(done)](const base::Result<model::WriteReply>& reply) {
                          done(reply ? base::ok() : base::fail(reply.error()));
                        });
  client.txn(as_transaction(table, writes, std::move(ops), options.ttl_ms), {.timeout = options.timeout},
             [done = std::move(done)](const base::Result<model::TxnReply>& reply) {
               if (!reply) return done(base::fail(reply.error()));
               done(reply->committed ? base::ok() : base::fail(base::Code::condition_failed, "the key already exists"));
             });
}

BulkWriter::BulkWriter(Client& client, Options options, Hooks hooks)
    : client_(client),
      options_(std::move(options)),
      hooks_(std::move(hooks)),
      partition_of_([this](std::string_view key) -> uint64_t {
        const auto* partition = map_ ? model::find_by_key(*map_, key) : nullptr;
        return partition != nullptr ? partition->region.value : 0;
      }) {
  options_.write.may_divide = true;  // a partition can split while a batch is in flight
}

void BulkWriter::add(BulkWrite&& write) {
  write.position = added();
  finished_.push_back(false);
  queue_.add(std::move(write), partition_of_);
}

bool BulkWriter::has_room() const {
  return !error_ && queue_.waiting() <= 2 * options_.window &&
         queue_.waiting_bytes() < base::TransferLimits{}.window_max && finished_.size() < kBulkLeadMax;
}

void BulkWriter::end_input(base::Error why) {
  fail_at(added(), std::move(why));
  send();
}

void BulkWriter::stop(base::Error why) {
  if (!error_) fail_at(0, std::move(why));
  stopped_ = true;
  hooks_.changed();
}

void BulkWriter::send() {
  if (auto map = client_.map_in_hand(options_.table); map && map != map_) {
    map_ = std::move(map);
    queue_.reroute(partition_of_);
  }
  // Filling every small gap in the window would cut the batches into ever smaller ones.
  const size_t room_min = std::max<size_t>(1, std::min(options_.group.records, options_.window / 2));
  while (!stopped_ && queue_.ready() && queue_.out() + room_min <= options_.window && transfer_.has_room()) {
    auto limits = options_.group;
    limits.records = std::min(limits.records, options_.window - queue_.out());
    if (hooks_.allowance) limits.records = std::min(limits.records, hooks_.allowance());
    auto group = limits.records > 0 ? queue_.next(limits) : std::nullopt;
    if (!group) break;
    if (error_) drop_writes_after_error(*group);
    if (!group->writes.empty()) send_group(std::move(*group));
  }
  hooks_.changed();
}

void BulkWriter::drop_writes_after_error(WriteQueue::Group& group) {
  WriteQueue::Group dropped;
  for (auto& write : std::exchange(group, {}).writes) {
    if (write.position >= error_position_ && !write.replaced.empty()) {
      queue_.separate(std::move(write), error_position_, partition_of_);
      continue;
    }
    auto& to = write.position < error_position_ ? group : dropped;
    to.bytes += write.key.size() + write.value.size();
    to.writes.push_back(std::move(write));
  }
  queue_.done(std::move(dropped), partition_of_);
}

void BulkWriter::send_group(WriteQueue::Group&& group) {
  const auto ticket = transfer_.sent(client_.loop().refresh_now(), group.bytes);
  if (hooks_.sent) hooks_.sent(group);
  const auto kept = std::make_shared<WriteQueue::Group>(std::move(group));
  write_together(client_, options_.table, kept->writes, options_.write,
                 lifetime_.guard([this, ticket, kept](const base::Status& reply) {
                   reply ? transfer_.delivered(client_.loop().now(), ticket) : transfer_.cancel(ticket);
                   take_reply(std::move(*kept), ticket.sent, reply);
                 }));
}

void BulkWriter::take_reply(WriteQueue::Group&& group, base::Instant sent, const base::Status& reply) {
  if (reply) {
    if (hooks_.stored) hooks_.stored(group, sent);
    mark_finished(group);
    queue_.done(std::move(group), partition_of_);
  } else {
    take_refusal(std::move(group), reply.error());
  }
  if (queue_.out() == 0 && hooks_.drained) hooks_.drained();
  send();
}

void BulkWriter::take_refusal(WriteQueue::Group&& group, const base::Error& error) {
  const bool own_fault = is_fault_of_write(error.code);
  if (own_fault && group.writes.size() > 1) return queue_.apart(std::move(group));
  if (auto& only = group.writes.front(); own_fault && !only.replaced.empty()) {
    const auto position = only.position;
    return queue_.separate(std::move(only), position, partition_of_);
  }
  const auto& first = *std::ranges::min_element(group.writes, {}, &BulkWrite::position);
  if (own_fault && hooks_.rejected) {
    hooks_.rejected(first, error);
    mark_finished(group);
  } else {
    const auto key = base::escape(std::string_view(first.key).substr(0, model::kKeyMax));
    fail_at(first.position,
            base::Error(error).wrap(std::string(options_.unit) + " " + std::to_string(first.number) + ", key " + key));
    stopped_ = stopped_ || !own_fault;
  }
  queue_.done(std::move(group), partition_of_);
}

void BulkWriter::mark_finished(const WriteQueue::Group& group) {
  for (const auto& write : group.writes) {
    finished_[write.position - written_] = true;
    for (const auto& replaced : write.replaced) finished_[replaced.position - written_] = true;
  }
  for (; !finished_.empty() && finished_.front(); finished_.pop_front()) ++written_;
}

void BulkWriter::fail_at(uint64_t position, base::Error error) {
  if (position >= error_position_) return;
  error_position_ = position;
  error_ = std::move(error);
}

}  // namespace cantle::client
