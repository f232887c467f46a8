#include "cmd/routegen/connection.h"

#include "lib/client/cluster/cluster.h"

namespace cantle::routegen {

base::Status Connection::open(const daemon::GlobalFlags& flags) {
  client::Cluster found(loop, flags, {.role = "routegen", .invalid_name = base::Code::usage});
  TRY(found.identify());
  identity = found.identity();
  session = found.release_session();
  addresses.emplace(loop, session->session(), found.layout());
  md.emplace(loop, session->session(), found.layout(), *addresses, identity);
  cluster.emplace(*session, *md);
  return client::await_servers(loop, *addresses);
}

}  // namespace cantle::routegen
