// GovernmentWriter: compare-and-swaps of the leader record. A claim is a swap that makes this replica leader of a new
// epoch.
//
// Invariants
//   * One swap is pending at a time. After a failed or unknown one, the next needs a record that was read later.
//   * A claim with an unknown outcome may still be applied, so it is remembered until a record with another version is
//     seen or the claim is dropped (S27).
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "cmd/partd/election/logic/government_reader.h"

namespace cantle::proto::election {

class GovernmentWriter {
 public:
  explicit GovernmentWriter(const Self& self);

  bool may_swap(base::Instant now, const ObservedGovernment& from) const {
    return !pending() && now >= not_before_ && from.source.number() >= read_from_;
  }
  // `leads`: the epoch that this replica leads now.
  void swap(base::Instant now, const ObservedGovernment& from, model::Government to, std::optional<model::Epoch> leads,
            Outbox& out);
  // Requires awaits(in.number). Returns the new record on success; otherwise the caller must read it.
  std::optional<ObservedGovernment> complete(base::Instant now, const Swapped& in, bool leading, const Outbox& out);
  // Forgets the claims that `current` has decided. Returns whether one of the claims wrote it.
  bool resolve_claims(const VersionedGovernment& current);
  // Returns the highest epoch of the dropped claims, or 0.
  model::Epoch drop_claims();
  void abandon() { request_.abandon(); }
  void skip_delay(base::Instant now) { not_before_ = now; }

  bool pending() const { return request_.pending(); }
  bool awaits(uint64_t number) const { return pending() && request_.number() == number; }
  // The number of the pending swap, if it has timed out.
  std::optional<uint64_t> timed_out(base::Instant now) const {
    return pending() && !request_.busy(now) ? std::optional(request_.number()) : std::nullopt;
  }
  bool unknown_too_long(base::Instant now) const { return unknown_since_ && *unknown_since_ + kUnknownMost <= now; }
  bool idle() const { return !pending() && !unknown_since_; }
  base::Instant not_before() const { return not_before_; }

 private:
  struct Claim {
    int32_t version = 0;
    model::Epoch epoch;
  };

  std::string writer_prefix_;
  RequestSlot request_;
  model::Government proposed_;  // by the pending swap
  base::Instant not_before_;
  uint64_t read_from_ = 0;                      // the lowest request number whose record may be swapped
  std::map<std::string, Claim> claims_;         // by Government::writer
  std::optional<base::Instant> unknown_since_;  // when a candidate's claim ended with an unknown outcome
};

}  // namespace cantle::proto::election
