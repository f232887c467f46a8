#include "test/sim/metadata/md_rpc.h"

#include <algorithm>

#include "lib/common/coord/layout.h"
#include "lib/common/model/messages/md_messages.h"

namespace cantle::sim {
namespace {

bool has_change(const model::Metadata& map, const model::ChangeId& change) {
  return std::ranges::contains(map.changes, change);
}

Network::Answer answer_request(const model::MdGet&, const wire::EncodedFile& current, const MdBackend&) {
  model::MdGetReply reply;
  reply.table_uuid = current.file.map->table;
  reply.txnid = current.file.map->txnid;
  reply.txnseq = current.file.map->txnseq;
  reply.hash = current.file.hash();
  for (const auto& node : current.fresh) reply.nodes.push_back(*node.bytes);
  return std::any(wire::encode(reply));
}

Network::Answer answer_request(const model::MdChange& request, const wire::EncodedFile& current,
                               const MdBackend& backend) {
  const bool already = has_change(*current.file.map, request.change);
  if (!already) {
    if (!request.base.none() && request.base != current.file.map->txnid)
      return base::fail(base::Code::conflict, "the map has changed");
    TRY_ASSIGN(auto operations, wire::decode_operations(request.ops));
    TRY(backend.commit(request.table, request.change, std::move(operations)));
  }
  const auto& map = *backend.current(request.table)->file.map;
  return std::any(wire::encode(model::MdChangeReply{map.table, map.txnid, map.txnseq, already}));
}

Network::Answer answer_request(const model::MdOutcome& request, const wire::EncodedFile& current, const MdBackend&) {
  const auto& map = *current.file.map;
  const auto outcome = has_change(map, request.change) ? model::ChangeOutcome::committed : model::ChangeOutcome::absent;
  return std::any(wire::encode(model::MdOutcomeReply{outcome, map.txnseq}));
}

template <class Request>
Network::Answer decode_and_answer(const Rpc& rpc, const MdBackend& backend) {
  TRY_ASSIGN(const auto request, wire::decode<Request>(rpc.params));
  const auto* current = backend.current(request.table);
  if (current == nullptr) return base::fail(base::Code::no_such_table, request.table);
  return answer_request(request, *current, backend);
}

}  // namespace

void init_cluster(CoordService& coord, const model::ClusterUuid& uuid) {
  const coord::Layout layout("c");
  for (const auto& path : layout.skeleton()) coord.put(path, "");
  coord.put(layout.format(), coord::format_text({.cluster = uuid, .format = model::kFormatMax}));
}

void register_mdserver(CoordService& coord, Network& network, const Process& process) {
  coord::Active active;
  active.role = coord::Role::mdserver;
  active.tcp = network.address_of(process.name());
  active.incarnation = {1};
  active.instance = process.host();
  coord.put(coord::Layout("c").active({process.host()}), coord::active_text(active));
}

Network::Answer answer_md(const Rpc& rpc, const MdBackend& backend) {
  if (is_handshake(rpc)) return std::any(std::string());
  if (rpc.method == "md.get") return decode_and_answer<model::MdGet>(rpc, backend);
  if (rpc.method == "md.change") return decode_and_answer<model::MdChange>(rpc, backend);
  if (rpc.method == "md.outcome") return decode_and_answer<model::MdOutcome>(rpc, backend);
  return base::fail(base::Code::invalid, "unknown method '" + rpc.method + "'");
}

}  // namespace cantle::sim
