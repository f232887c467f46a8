#include "cmd/partd/quorum/transport.h"

#include "cmd/partd/wire/pipe_block.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/block.h"

namespace cantle::partd::quorum {

using base::Code;

model::Envelope Transport::envelope(const Replica& r, const model::AssignmentId& to) const {
  model::Envelope e;
  e.table = r.name;
  e.table_uuid = r.table;
  e.partition = r.partition;
  if (const auto map = tables_.installed(r.name)) e.txnseq = map->txnseq;
  e.from = self_;
  e.incarnation = incarnation_;
  e.from_assignment = r.assignment;
  e.to_assignment = to;
  return e;
}

Replica* Transport::admit(const model::Envelope& envelope, const rpc::Responder* responder) const {
  // A replica runs only while its assignment is active, so the tables are needed only to explain a refusal.
  auto* r = replicas_.find(envelope.to_assignment);
  if (r != nullptr && r->partition == envelope.partition && r->table == envelope.table_uuid) return r;
  if (responder == nullptr) return nullptr;
  const auto admitted = tables_.admit(envelope);
  responder->fail(admitted ? base::Error(Code::unavailable, "the replica has not started yet") : admitted.error());
  return nullptr;
}

void Transport::send_block(const model::ServerId& to, const model::PipeBlock& message, const model::BlockHeader& header,
                           std::string_view payload) {
  char bytes[wire::kBlockHeaderSize];
  wire::encode_header(header, bytes);
  links_.notify(to, kRpc.pipe_block, wire::encode_pipe_block(message, {bytes, sizeof bytes}, payload),
                stream_of(message));
}

}  // namespace cantle::partd::quorum
