#include "cmd/partd/cluster/peers.h"

#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/client_request.h"

namespace cantle::partd {

using base::Code;

// A watch is a hint: after each, and on the slow timer, everything is read again (S33).
void Peers::read_live() {
  if (live_reading_) {
    live_again_ = true;
    return;
  }
  live_reading_ = true;
  live_watch_.children(session_, layout_.active(), [this](base::Result<coord::Children> children) {
    if (!children) {
      live_reading_ = false;
      return;
    }
    servers_.refresh([this] { live_came(); });
  });
}

void Peers::live_came() {
  live_reading_ = false;
  std::map<model::ServerId, model::Incarnation> live;
  for (const auto& entry : servers_.all())
    if (entry.live && entry.active.role == coord::Role::partd) live[entry.id] = entry.active.incarnation;
  if (session_.connected()) {
    live_known_ = true;
    events_.live_read(live);
  }
  links_.refresh();
  read_numbers();
  if (std::exchange(live_again_, false))
    timers_.after(client::kServersRefreshMin, lifetime_.guard([this] { read_live(); }));
}

bool Peers::live(const model::ServerId& server) {
  const auto* entry = servers_.find(server);
  return entry != nullptr && entry->live;
}

// A data directory's number never changes: it is read once, and again when another directory has taken the name.
void Peers::read_numbers() {
  for (const auto& entry : servers_.all()) {
    const auto known = numbers_.find(entry.id);
    if (entry.active.role != coord::Role::partd ||
        (known != numbers_.end() && known->second.instance == entry.active.instance) ||
        !asking_number_.insert(entry.id).second)
      continue;
    session_.get(layout_.info(entry.id), nullptr,
                 [this, id = entry.id, instance = entry.active.instance](base::Result<coord::Node> node) {
                   asking_number_.erase(id);
                   if (!node) return;
                   if (const auto info = coord::parse_info(node->value); info && info->number.value != 0)
                     numbers_[id] = {instance, info->number};
                 });
  }
}

model::ServerNumber Peers::number_of(const model::ServerId& server) const {
  const auto it = numbers_.find(server);
  return it == numbers_.end() ? model::ServerNumber{} : it->second.number;
}

void Peers::forward(const model::ServerId& to, std::string_view method, std::string_view params, model::TxnSeq txnseq,
                    base::Duration timeout, rpc::Responder responder) {
  forwarded_++;
  if (method == kRpc.get || method == kRpc.scan) responder.set_refusable();
  const auto relay = [responder](const base::Result<std::string_view>& answer) {
    answer ? responder.ok(*answer) : responder.fail(answer.error());
  };
  const auto request = std::make_shared<const std::string>(wire::pass_on(params, txnseq));
  // A server without a replica does not know the leader, so it follows one redirect. NOT_LEADER means that the
  // request had no effect, which makes this safe for writes too.
  links_.call(to, method, *request, timeout,
              [this, relay, request, name = std::string(method),
               deadline = loop_.now() + timeout](const base::Result<std::string_view>& answer) {
                if (answer || answer.error().code != Code::not_leader) return relay(answer);
                const model::ServerId leader{answer.error().detail};
                if (leader.name.empty() || leader == self_ || loop_.now() >= deadline) return relay(answer);
                links_.call(leader, name, *request, deadline - loop_.now(), relay);
              });
}

}  // namespace cantle::partd
