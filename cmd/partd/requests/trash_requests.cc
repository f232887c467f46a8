#include "cmd/partd/requests/trash_requests.h"

#include <memory>
#include <utility>

#include "cmd/partd/engine/index/trash_reader.h"
#include "cmd/partd/requests/principal.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {

void TrashRequests::add_handlers(rpc::Server& server) {
  rpc::serve(server, kRpc.trash_list, std::bind_front(&TrashRequests::serve_list, this));
  rpc::serve(server, kRpc.trash_read, std::bind_front(&TrashRequests::serve_read, this));
}

void TrashRequests::serve_list(const model::TrashListRequest& request,
                               const rpc::Reply<model::TrashListReply>& responder) {
  respond_with(responder, [list = request](store::Source& index) -> base::Result<std::string> {
    TRY_ASSIGN(const auto reply, store::list_trash(index, list));
    return wire::encode(reply);
  });
}

// The caller was authorized for the name in the request, so the UUID must be that of a dropped table of this name.
void TrashRequests::serve_read(const model::TrashReadRequest& request, const rpc::Responder& responder) {
  const auto checked = lifetime_.guard([this, page = request, responder](base::Result<coord::Node> node) {
    if (!node && node.error().code != base::Code::not_found)
      return responder.fail({base::Code::unavailable, "cannot reach the coordination service: " + node.error().text});
    if (!node || coord::parse_dropped(node->value).value_or(coord::Dropped{}).table != page.table)
      return responder.fail({base::Code::no_such_table, "no dropped table of that name has this UUID"});
    respond_with(responder, [page](store::Source& index) -> base::Result<std::string> {
      TRY_ASSIGN(const auto reply, store::read_trash(index, page));
      return wire::encode(reply);
    });
  });
  session_.get(layout_.dropped(request.table_uuid), nullptr, checked);
}

void TrashRequests::respond_with(const rpc::Responder& responder,
                                 std::function<base::Result<std::string>(store::Source&)> read) {
  const auto principal = principal_name(responder.caller());
  if (!reading_.take(principal, 1))
    return responder.fail({base::Code::overloaded,
                           "too many reads of the trash (limit " + std::to_string(kTrashReadsMax) + "); retry later"});
  const std::shared_ptr<store::Reader> reader = storage_.engine().index().reader();
  if (const auto opened = reader->renew(); !opened) {
    reading_.release(principal, 1);
    return responder.fail(opened.error());
  }
  const auto reply = std::make_shared<base::Result<std::string>>();
  storage_.executor().run(
      store::Lane::read,
      [reader, reply, read = std::move(read)] {
        *reply = read(*reader);
        reader->reset();
      },
      lifetime_.guard([this, reply, responder, principal] {
        reading_.release(principal, 1);
        *reply ? responder.ok(**reply) : responder.fail(reply->error());
      }));
}

}  // namespace cantle::partd
