#include "cmd/partd/push/push_host.h"

#include <algorithm>

#include <algorithm>

#include "lib/common/base/check.h"
#include "lib/common/base/log.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {

using base::Code;
using base::Level;

void PushHost::input(const push::Input& in) {
  if (run_.failed()) return;
  if (stepping_) return inputs_.push_back(in);
  step(in, nullptr);
  step_queued();
}

base::Status PushHost::check_ttl(const wire::WriteRequest& request) const {
  const auto uses_ttl = [](const wire::WriteOp& op) { return op.op != model::Op::del && !op.expires_ms; };
  if (request.ttl_ms.value_or(0) == 0 || run_.clock().time(now()) || std::ranges::none_of(request.ops, uses_ttl))
    return base::ok();
  return base::fail(Code::unavailable,
                    "cannot set a TTL until a majority of the servers confirm this server's clock; see zkctl status");
}

// The machine answers in the same step where it refuses, passes on or gathers; the request's bytes are needed no
// longer.
void PushHost::write(const wire::WriteRequest& request, std::string_view method, model::Level level,
                     rpc::Responder responder) {
  if (const auto allowed = check_ttl(request); !allowed) return responder.fail(allowed.error());
  const auto id = writes_.add(std::move(responder));
  if (run_.failed()) return;
  push::WriteAsked asked;
  asked.request = id;
  asked.table = request.table;
  asked.keys = request.keys;
  asked.bytes = request.bytes;
  asked.txnseq = request.txnseq;
  asked.level = level;
  asked.deadline = loop_.now() + request.deadline();
  asked.hop = request.hop;
  asked.version = request.version;
  asked.after = request.after;
  asked.before = request.before_ms;
  asked.only_deletes = std::ranges::all_of(request.ops, [](const auto& op) { return op.op == model::Op::del; });
  const PushWrites::Write origin{request, method, run_.clock()};
  step(asked, &origin);
  step_queued();
  flush_soon();
}

template <class Effect>
void PushHost::dispatch(Effect& e, [[maybe_unused]] const PushWrites::Write* write) {
  if constexpr (requires { writes_.perform(e, *write); }) {
    CHECK(write != nullptr);
    writes_.perform(e, *write);
  } else if constexpr (requires { writes_.perform(e); }) {
    writes_.perform(e);
  } else if constexpr (requires { inbox_.perform(e); }) {
    inbox_.perform(e);
  } else if constexpr (requires { replicas_.perform(e); }) {
    replicas_.perform(e);
  } else {
    perform(e);
  }
}

void PushHost::step(const push::Input& in, const PushWrites::Write* write) {
  CHECK(!stepping_);
  stepping_ = true;
  const auto at = now();
  machine_.step({at.at, run_.clock().version_limit(at), run_.clock().version_time(at)}, in, &effects_);
  // Effects may be performed one after the other: what they lead to is queued.
  for (size_t i = 0; i < effects_.size() && !run_.failed(); i++) {
    if (hooks_.before_effect) hooks_.before_effect(effects_[i]);
    std::visit([this, write](auto& e) { dispatch(e, write); }, effects_[i]);
  }
  effects_.clear();
  stepping_ = false;
}

void PushHost::step_queued() {
  while (!inputs_.empty() && !run_.failed()) {
    const auto next = std::move(inputs_.front());
    inputs_.pop_front();
    step(next, nullptr);
  }
}

void PushHost::flush_soon() {
  if (std::exchange(flush_planned_, true)) return;
  loop_.defer(lifetime_.guard([this] {
    flush_planned_ = false;
    input(push::Flush{});
  }));
}

void PushHost::perform(push::FetchMap& e) { maps_.hint(e.table, e.at_least); }

void PushHost::perform(push::MarkAvailable& e) {
  base::log(Level::info, "filled",
            {{"table", e.table}, {"partition", to_string(e.partition)}, {"assignment", to_string(e.assignment)}});
  maps_.reports().add(e.table, e.assignment, model::ops::MarkAvailable{e.assignment, peers_.self()}, e.more);
}

void PushHost::perform(push::FinishRemoval& e) {
  maps_.reports().add(e.table, e.assignment, model::ops::FinalizeMove{e.partition, e.attempt}, false);
}

void PushHost::perform(push::AskEpochs& e) {
  const auto partition = e.envelope.partition;
  const auto of = e.envelope.to_assignment;
  rpc::call(peers_.links(), e.to, kRpc.epochs, {e.envelope}, kReadTimeout, [this, partition, of](const auto& reply) {
    input(push::EpochsAnswered{partition, of, reply});
  });
}

void PushHost::perform(push::SendBeacon& e) {
  peers_.links().notify(e.to, kRpc.beacon,
                        wire::encode(model::Beacon{peers_.self(), storage_.identity().incarnation, loop_.wall_ms()}));
}

void PushHost::perform(push::Say& e) { base::log(e.level, e.what, {{"text", e.text}}); }

void PushHost::perform(push::Exit& e) { run_.fail({Code::identity, e.text}); }

}  // namespace cantle::partd
