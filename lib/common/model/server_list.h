// The `servers` method of partd, which lets a client find the servers without the coordination service.
#pragma once

#include <string>
#include <vector>

#include "lib/common/model/fields.h"
#include "lib/common/model/ids.h"
#include "lib/common/model/verdict.h"

namespace cantle::model {

struct ServersRequest {
  bool members = false;  // list the servers that are live or hold a replica, instead of all with a known address
  CANTLE_FIELDS(members)
};

struct ListedServer {
  ServerId server;
  std::string tcp, unix_path;  // empty: not known
  Incarnation incarnation;
  bool live = false;
  ServerVerdict verdict{};
  CANTLE_FIELDS(server, tcp, unix_path, incarnation, live, verdict)
};

struct ServersReply {
  std::string cluster;
  ClusterUuid cluster_uuid;
  bool current = false;  // false: the server cannot reach the coordination service, so the list may be stale
  std::vector<ListedServer> servers;
  CANTLE_FIELDS(cluster, cluster_uuid, current, servers)
};

}  // namespace cantle::model
