// What a partd needs from zkctl and the metadata servers, for worlds that commit partition maps in one atomic step.
#pragma once

#include "lib/common/wire/metadata_codec.h"
#include "test/sim/coord.h"
#include "test/sim/rpc.h"

namespace cantle::sim {

// Creates the cluster "c", like zkctl init.
void init_cluster(CoordService& coord, const model::ClusterUuid& uuid);
// Publishes the address of a process that answers with answer_md().
void register_mdserver(CoordService& coord, Network& network, const Process& process);

struct MdBackend {
  // The table's current map, from wire::encode_next(nullptr, map); null if there is no such table.
  std::function<const wire::EncodedFile*(const std::string& table)> current;
  std::function<base::Status(const std::string& table, const model::ChangeId&, std::vector<model::Operation>)> commit;
};
// Answers the handshake, md.get, md.change and md.outcome.
Network::Answer answer_md(const Rpc& rpc, const MdBackend& backend);

}  // namespace cantle::sim
