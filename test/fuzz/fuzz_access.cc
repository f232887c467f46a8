// Roles files, and the parameters that access control reads: it must see the same table as the handlers.
#include "lib/common/base/check.h"
#include "lib/common/daemon/access/roles_file.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/rpc/access/params.h"
#include "lib/common/wire/client_request.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/request_peek.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace cantle;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  if (const auto policy = daemon::parse_roles(bytes, [](const std::string&) { return 1U; })) {
    const auto stranger = policy->identify({});
    CHECK(stranger->anonymous() && !stranger->is_operator && !stranger->is_server);
  }
  if (const auto table = rpc::table_field(bytes)) {
    const auto agrees = [&](const auto& request) { return !request || request->table == *table; };
    CHECK(agrees(wire::decode_get(bytes)) && agrees(wire::decode_put(bytes)) && agrees(wire::decode_batch(bytes)));
    CHECK(agrees(wire::decode_cas(bytes)) && agrees(wire::decode<model::ScanRequest>(bytes)));
    CHECK(rpc::table_field(wire::pass_on(bytes, {})).value_or(*table) == *table);
    CHECK(wire::peek_table(bytes) == *table);
  }
  std::string queued(bytes);
  wire::replace_deadline(queued, wire::peek_deadline(bytes));
  CHECK(wire::peek_deadline(queued) == wire::peek_deadline(bytes));
  CHECK(wire::peek_txn_table(queued) == wire::peek_txn_table(bytes));
  CHECK(rpc::table_field(queued) == rpc::table_field(bytes));
  CHECK(rpc::describe_change("md.change", bytes).has_value());
  return 0;
}
