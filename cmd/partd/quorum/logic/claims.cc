#include "cmd/partd/quorum/logic/claims.h"

#include <algorithm>
#include <string>
#include <utility>

#include "lib/common/base/bytes.h"

namespace cantle::proto::quorum {

namespace {

// The results are stored, so this must not change. Principal 0 gives the ID of the client's claims.
uint64_t derived_client_id(uint64_t client, uint32_t principal) {
  std::string bytes;
  base::put_u64_be(bytes, client);
  base::put_u32_be(bytes, principal);
  return std::max<uint64_t>(base::get_u64_be(base::sha256(bytes).data()), 1);
}

int64_t encode_claim(Claim claim) { return static_cast<int64_t>((uint64_t{claim.principal} << 32) | claim.digest); }

Claim decode_claim(int64_t value) {
  return {static_cast<uint32_t>(static_cast<uint64_t>(value) >> 32), static_cast<uint32_t>(value)};
}

struct ClaimsOfClient {
  bool any = false, of_other_principal = false;
  std::optional<Claim> of_number{};
  model::Lsn uncommitted{};  // the LSN of that one, or zero
};

std::expected<ClaimsOfClient, Refusal> read_claims(Judge& judge, uint64_t client, uint64_t series, uint32_t principal) {
  const auto results = judge.results(derived_client_id(client, 0));
  if (!results) return std::unexpected(Refusal{results.error(), {}});
  ClaimsOfClient found{.any = !results->empty()};
  for (const auto& result : results->view()) {
    const auto claim = decode_claim(result.outcome.value);
    if (claim.principal != 0 && claim.principal != principal) found.of_other_principal = true;
    if (result.number != series) continue;
    found.of_number = claim;
    if (result.outcome.lsn > judge.shown()) found.uncommitted = result.outcome.lsn;
  }
  return found;
}

}  // namespace

Claim make_claim(std::string_view principal, uint64_t digest) {
  return {principal.empty() ? 0 : std::max(base::get_u32_be(base::sha256(principal).data()), 1U),
          digest == 0 ? 0 : std::max(static_cast<uint32_t>(digest ^ (digest >> 32)), 1U)};
}

std::expected<uint64_t, Refusal> check_claim(Judge& judge, uint64_t client, uint64_t series, Claim claim,
                                             model::Epoch epoch, model::Lsn first) {
  if (claim == Claim{}) return client;
  if (auto not_ready = judge.begin({}, epoch, first)) return std::unexpected(std::get<Refusal>(std::move(*not_ready)));
  auto claims = read_claims(judge, client, series, claim.principal);
  if (!claims) return std::unexpected(claims.error());
  // After a merge, an ID can have the claims of several principals.
  if (claim.principal != 0 && claims->of_number.value_or(Claim{}).principal != claim.principal) {
    const auto own_id = derived_client_id(client, claim.principal);
    const auto own = read_claims(judge, own_id, series, claim.principal);
    if (!own) return std::unexpected(own.error());
    if (claims->of_other_principal || own->any) {
      client = own_id;
      claims = own;
    }
  }
  const auto used = claims->of_number.value_or(Claim{}).digest;
  if (used == 0 || claim.digest == 0 || used == claim.digest) return client;
  return std::unexpected(Refusal{{base::Code::series_old, "sequence number " + std::to_string(series) +
                                                              " was already used for a different request, so this one "
                                                              "was not applied; use a new number or a new client ID"},
                                 claims->uncommitted});
}

base::Status append_claim(Judge& judge, Claim claim, std::vector<model::RecordView>& records, model::Epoch epoch,
                          model::Lsn first) {
  if (claim == Claim{} || records.empty() || records.back().client == 0) return base::ok();
  const auto& last = records.back();
  model::Record record;
  record.op = model::Op::none;
  record.key = last.key;
  record.value = std::to_string(encode_claim(claim));
  record.client = derived_client_id(last.client, 0);
  record.series = last.series;
  record.flags = model::result_flags(model::ResultKind::refused);
  const auto added = judge.append({std::move(record)}, epoch, model::Lsn{first.value + records.size()});
  if (!added) {
    judge.cut(first);
    return base::fail(added.error());
  }
  records.push_back(added->front());
  return base::ok();
}

}  // namespace cantle::proto::quorum
