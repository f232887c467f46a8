// Transport: addresses, encodes and decodes the messages between replicas.
#pragma once

#include <string>
#include <string_view>
#include <utility>

#include "cmd/partd/links.h"
#include "cmd/partd/quorum/logic/quorum_tables.h"
#include "cmd/partd/quorum/replica_set.h"
#include "cmd/partd/wire/pipe_batch.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/rpc/server.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd::quorum {

class Transport {
 public:
  Transport(Links& links, const proto::QuorumTables& tables, const ReplicaSet& replicas, model::ServerId self,
            model::Incarnation incarnation)
      : links_(links), tables_(tables), replicas_(replicas), self_(std::move(self)), incarnation_(incarnation) {}

  model::Envelope envelope(const Replica& r, const model::AssignmentId& to) const;
  wire::PipeHead head(const Replica& r, const model::AssignmentId& to, model::Epoch epoch, uint64_t generation,
                      model::Lsn commit) const {
    return {r.table, r.partition, r.assignment, to, incarnation_, epoch, generation, commit};
  }
  const model::ServerId& self() const { return self_; }
  // Returns the replica that a message is for. If there is none, answers with an error and returns null.
  Replica* admit(const model::Envelope& envelope, const rpc::Responder* responder) const;

  // A new epoch is a new stream, so that opening it, which the lease needs, does not wait for older blocks.
  static LinkStream stream_of(const model::PartitionId& partition, model::Epoch epoch) {
    return {(partition.hash() + 2 * epoch.value) | 1};
  }
  template <class Message>
  static LinkStream stream_of(const Message& message) {
    return stream_of(message.envelope.partition, message.epoch);
  }

  // Calls done(base::Result<Reply>).
  template <class Reply, class Message, class Done>
  void call(const model::ServerId& to, std::string_view method, const Message& message, base::Duration timeout,
            Done done, LinkStream stream = {}) {
    links_.call(
        to, method, wire::encode(message), timeout,
        [done = std::move(done)](base::Result<std::string_view> answer) {
          done(answer ? wire::decode<Reply>(*answer) : base::Result<Reply>(base::fail(answer.error())));
        },
        stream);
  }
  template <class Message, class Reply, class Done>
  void call(const model::ServerId& to, const model::Method<Message, Reply>& method,
            const std::type_identity_t<Message>& message, base::Duration timeout, Done done, LinkStream stream = {}) {
    call<Reply>(to, method.name(), message, timeout, std::move(done), stream);
  }
  template <class Message>
  void notify(const model::ServerId& to, std::string_view method, const Message& message, LinkStream stream = {}) {
    links_.notify(to, method, wire::encode(message), stream);
  }
  void send_block(const model::ServerId& to, const model::PipeBlock& message, const model::BlockHeader& header,
                  std::string_view payload);
  Links& links() const { return links_; }

  // Registers handler(replica, message, responder) for well-formed requests to a running replica, or
  // handler(replica, message) for notifications.
  template <class Message, class Reply, class Handler>
  void serve(rpc::Server& server, const model::Method<Message, Reply>& method, Handler handler) {
    if constexpr (std::is_invocable_v<Handler, Replica&, const Message&>) {
      server.handle_notify(std::string(method.name()), [this, handler](const rpc::Call& request) {
        const auto message = wire::decode<Message>(request.params);
        if (auto* r = message ? admit(message->envelope, nullptr) : nullptr) handler(*r, *message);
      });
    } else {
      server.handle(std::string(method.name()), [this, handler](const rpc::Call& request, rpc::Responder responder) {
        const auto message = wire::decode<Message>(request.params);
        if (!message) return responder.fail(message.error());
        if (auto* r = admit(message->envelope, &responder)) handler(*r, *message, std::move(responder));
      });
    }
  }

 private:
  Links& links_;
  const proto::QuorumTables& tables_;
  const ReplicaSet& replicas_;
  model::ServerId self_;
  model::Incarnation incarnation_;
};

}  // namespace cantle::partd::quorum
