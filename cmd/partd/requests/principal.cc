#include "cmd/partd/requests/principal.h"

#include <cstdint>

#include "lib/common/model/access/policy.h"
#include "lib/common/model/fields.h"
#include "lib/common/wire/codec.h"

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

}  // namespace cantle::partd
