#include "cmd/partd/requests/peer_reads.h"

#include <algorithm>
#include <memory>

#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {

using base::Code;

void PeerReads::read(const model::ServerId& to, const model::Envelope& envelope, std::string_view key,
                     base::Duration timeout, Done done) {
  if (open_.empty()) loop_.defer(lifetime_.guard([this] { flush(); }));
  auto& batch = open_[{to, timeout}];
  auto& groups = batch.message.groups;
  const auto same = [&](const model::PushReadGroup& group) {
    const auto& other = group.envelope;
    return other.to_assignment == envelope.to_assignment && other.partition == envelope.partition &&
           other.txnseq == envelope.txnseq && other.from_assignment == envelope.from_assignment;
  };
  const auto at = static_cast<size_t>(std::ranges::find_if(groups, same) - groups.begin());
  if (at == groups.size()) {
    groups.push_back({envelope, {}});
    batch.done.emplace_back();
  }
  groups[at].keys.emplace_back(key);
  batch.done[at].push_back(std::move(done));
  if (++batch.keys == model::kReadBatchKeysMax) send(to, timeout, std::exchange(batch, {}));
}

void PeerReads::flush() {
  for (auto& [target, batch] : std::exchange(open_, {}))
    if (batch.keys != 0) send(target.first, target.second, std::move(batch));
}

void PeerReads::send(const model::ServerId& to, base::Duration timeout, Batch batch) {
  if (batch.keys == 1) {
    auto& group = batch.message.groups.front();
    return read_one(to, {std::move(group.envelope), std::move(group.keys.front())}, timeout,
                    std::move(batch.done.front().front()));
  }
  const auto sent = std::make_shared<Batch>(std::move(batch));
  links_.call(
      to, kRpc.push_reads, wire::encode(sent->message), timeout,
      lifetime_.guard([this, to = to, deadline = loop_.now() + timeout,
                       sent](const base::Result<std::string_view>& answer) { answered(to, deadline, *sent, answer); }));
}

void PeerReads::answered(const model::ServerId& to, base::Instant deadline, Batch& batch,
                         const base::Result<std::string_view>& answer) {
  auto reply = answer.and_then(wire::decode<model::PushReadBatchReply>);
  if (reply && reply->results.size() != batch.keys)
    reply = base::fail(Code::malformed, to.name + " answered push.reads with the wrong number of results");
  const auto left = std::max<base::Duration>(deadline - loop_.now(), std::chrono::milliseconds(1));
  size_t next = 0;
  for (size_t g = 0; g < batch.done.size(); g++) {
    const auto& group = batch.message.groups[g];
    for (size_t k = 0; k < group.keys.size(); k++) {
      auto& done = batch.done[g][k];
      if (!reply)
        done(base::fail(reply.error()));
      else if (auto& result = reply->results[next++]; result.has_value())
        done(std::move(*result));
      else
        read_one(to, {group.envelope, group.keys[k]}, left, std::move(done));
    }
  }
}

void PeerReads::read_one(const model::ServerId& to, const model::PushRead& message, base::Duration timeout, Done done) {
  rpc::call(links_, to, kRpc.push_read, message, timeout, std::move(done));
}

}  // namespace cantle::partd
