// TrashRequests: the trash.* methods, with which zkctl table undrop copies a dropped table out of the trash.
#pragma once

#include <functional>
#include <string>

#include "cmd/partd/storage.h"
#include "lib/base/lifetime.h"
#include "lib/coord/coord.h"
#include "lib/coord/layout.h"
#include "lib/rpc/server.h"

namespace cantle::partd {

class TrashRequests {
 public:
  TrashRequests(Storage& storage, coord::Session& session, const coord::Layout& layout)
      : storage_(storage), session_(session), layout_(layout) {}

  void add_handlers(rpc::Server& server);

 private:
  void serve_list(const rpc::Call& call, const rpc::Responder& responder);
  void serve_read(const rpc::Call& call, const rpc::Responder& responder);
  // Runs `read` on a read thread, and responds with its encoded reply.
  void respond_with(const rpc::Responder& responder, std::function<base::Result<std::string>(store::Source&)> read);

  Storage& storage_;
  coord::Session& session_;
  const coord::Layout& layout_;
  size_t reading_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
