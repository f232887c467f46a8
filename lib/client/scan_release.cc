#include "lib/client/scan_release.h"

#include <chrono>
#include <utility>

#include "lib/common/model/messages/client_messages.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"

namespace cantle::client {

// A server drops a snapshot once a page reaches the end of it. No key sorts below "\0", so a reverse page from there
// is the last one and reads nothing.
void release_scan(Client& client, const std::string& table, std::string_view cursor, std::function<void()> done,
                  bool backup) {
  if (!done) done = [] {};
  auto position = model::decode_cursor(cursor);
  if (!position || position->kept == 0) return done();
  position->reverse = true;
  position->bound.assign(1, '\0');
  model::ScanRequest request;
  request.table = table;
  request.reverse = request.keys_only = request.consistent = true;
  if (backup) {
    request.backup = true;
    request.level = model::Level::one;
  }
  request.cursor = model::encode_cursor(*position);
  client.call(position->server, kRpc.scan, wire::encode(request), std::chrono::seconds(1),
              [done = std::move(done)](const base::Result<std::string_view>&) { done(); });
}

}  // namespace cantle::client
