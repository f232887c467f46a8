// TrashRequests: the trash.* methods, with which zkctl table undrop copies a dropped table out of the trash.
#pragma once

#include <functional>
#include <string>

#include "cmd/partd/storage.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/base/quota.h"
#include "lib/common/coord/coord.h"
#include "lib/common/coord/layout.h"
#include "lib/common/rpc/server.h"
#include "lib/common/rpc/typed.h"

namespace cantle::partd {

class TrashRequests {
 public:
  TrashRequests(Storage& storage, coord::Session& session, const coord::Layout& layout)
      : storage_(storage), session_(session), layout_(layout) {}

  void add_handlers(rpc::Server& server);

 private:
  static constexpr size_t kTrashReadsMax = 8;

  void serve_list(const model::TrashListRequest& request, const rpc::Reply<model::TrashListReply>& responder);
  void serve_read(const model::TrashReadRequest& request, const rpc::Responder& responder);
  // Runs `read` on a read thread, and responds with its encoded reply.
  void respond_with(const rpc::Responder& responder, std::function<base::Result<std::string>(store::Source&)> read);

  Storage& storage_;
  coord::Session& session_;
  const coord::Layout& layout_;
  base::Quota reading_{kTrashReadsMax};
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
