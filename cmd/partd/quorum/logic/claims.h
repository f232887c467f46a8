// Claims: deduplication for client IDs that the caller chose, such as httpgate's Cantle-Client.
//
// Two principals can choose the same ID, and a client that restarts can use a number again. So the leader follows each
// such write with a claim, which records the write's principal and the digest of its request. A claim is the record of
// a refused write with the same number, under an ID derived from the client's. It changes no key, and every replica
// keeps it exactly as long as the write's result.
//
// Invariants
//   * The first principal to use an ID in a partition keeps it until its claims expire. Other principals get an ID
//     derived from their name. So without a collision, a leader that writes no claims still recognizes a retry.
//   * A number that was claimed with another digest is refused.
//   * An unknown principal or digest is zero, and matches every other.
//
// Random IDs get no claims. They do not collide, and their client may be one principal on a Unix socket and another
// over TLS, whose retry must not count as a new write.
#pragma once

#include <cstdint>
#include <expected>
#include <optional>
#include <string_view>
#include <vector>

#include "cmd/partd/quorum/logic/quorum_judge.h"

namespace cantle::proto::quorum {

// One random 64-bit ID in four billion is this small.
constexpr bool is_chosen_id(uint64_t client, uint64_t digest) {
  return client != 0 && (digest != 0 || client <= UINT32_MAX);
}

struct Claim {
  uint32_t principal = 0, digest = 0;  // hashes
  friend bool operator==(const Claim&, const Claim&) = default;
};
Claim make_claim(std::string_view principal, uint64_t digest);

// Returns the ID to judge the write with. `epoch` and `first` are as for Judge::judge().
std::expected<uint64_t, Refusal> check_claim(Judge& judge, uint64_t client, uint64_t series, Claim claim,
                                             model::Epoch epoch, model::Lsn first);

// Adds the claim to the records that the judge has just returned, if they store a result. After an error, the judge
// has forgotten them.
base::Status append_claim(Judge& judge, Claim claim, std::vector<model::RecordView>& records, model::Epoch epoch,
                          model::Lsn first);

}  // namespace cantle::proto::quorum
