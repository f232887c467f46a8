#include "cmd/replpush/logic/mover_shared.h"

namespace cantle::proto::mover {

model::Envelope envelope_to(const Shared& shared, const Target& target, model::TxnSeq txnseq) {
  model::Envelope e;
  e.table = target.table;
  e.table_uuid = target.table_uuid;
  e.partition = target.partition;
  e.txnseq = txnseq;
  e.from = shared.self;
  e.incarnation = shared.incarnation;
  e.from_assignment = target.id.own;
  e.to_assignment = target.id.target;
  return e;
}

Note stream_note(bool warn, std::string event, const Target& target, std::string text) {
  return {warn, std::move(event), to_string(target.partition), target.server.name, std::move(text)};
}

}  // namespace cantle::proto::mover
