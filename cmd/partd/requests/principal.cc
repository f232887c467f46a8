#include "cmd/partd/requests/principal.h"

#include <cstdint>

#include "cmd/partd/quorum/logic/claims.h"
#include "lib/common/model/access/policy.h"
#include "lib/common/model/fields.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/request_peek.h"

namespace cantle::partd {

namespace {

struct PrincipalField {
  std::string principal;
  CANTLE_FIELDS(principal)
};

}  // namespace

std::string principal_name(const rpc::Caller& caller) { return caller.principal ? caller.principal->name : ""; }

std::string original_principal(const rpc::Call& call) {
  const auto& who = call.caller.principal;
  const auto named = who && who->is_server ? principal_field(call.params) : "";
  return named.empty() ? principal_name(call.caller) : named;
}

std::string principal_field(std::string_view params) {
  return wire::decode<PrincipalField>(params).value_or(PrincipalField()).principal;
}

std::string with_principal(std::string_view params, std::string_view principal) {
  wire::Reader in(params);
  uint32_t fields = 0, kept = 0;
  if (!in.map(&fields)) return std::string(params);
  std::string others, out;
  for (uint32_t i = 0; i < fields; ++i) {
    const auto start = in.rest();
    std::string_view name;
    if (!in.text(&name) || !in.skip()) return std::string(params);
    if (name == "principal") continue;
    others += start.substr(0, start.size() - in.rest().size());
    ++kept;
  }
  wire::Writer writer(out);
  writer.map(kept + 1);
  writer.str("principal");
  writer.str(principal);
  writer.raw(others);
  return out;
}

std::optional<std::string> attribute_write(const rpc::Call& call, uint64_t client, uint64_t digest) {
  const auto& who = call.caller.principal;
  if (!who || who->is_server || !proto::quorum::is_chosen_id(client, digest)) return std::nullopt;
  return with_principal(call.params, who->name);
}

std::optional<std::string> attribute_txn(const rpc::Call& call) {
  if (!call.caller.principal || call.caller.principal->is_server) return std::nullopt;  // saves reading the fields
  return attribute_write(call, wire::peek_uint(call.params, "client"), wire::peek_uint(call.params, "digest"));
}

}  // namespace cantle::partd
