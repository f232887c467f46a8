// The methods of a metadata server on its sockets (design/interface.md): decodes, asks the service, encodes.
#pragma once

#include <functional>

#include "cmd/mdserver/meta/service.h"
#include "lib/common/rpc/server.h"

namespace cantle::mdserver {

void serve_methods(rpc::Server& server, meta::Service& service, std::function<model::MdStatusReply()> status);

}  // namespace cantle::mdserver
