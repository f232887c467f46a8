#include "cmd/partd/tombstones/logic/fence.h"

#include "lib/common/model/expiry.h"

namespace cantle::proto::tombstones {

Standing standing_of(const model::Metadata& map, const model::Envelope& envelope, std::string_view first_key,
                     bool intact, const model::Horizon& horizon) {
  Standing standing;
  const auto* partition = map.find(first_key);  // during a split, the parent
  if (partition == nullptr) return standing;
  const auto assigned = [&](const model::AssignmentId& id) -> const model::Assignment* {
    for (const auto& a : partition->assignments)
      if (a.id == id) return &a;
    return nullptr;
  };
  const auto* own = assigned(envelope.to_assignment);
  standing.complete = intact && own != nullptr && model::answers_reads(own->state);
  if (const auto* from = assigned(envelope.from_assignment)) {
    standing.sender = model::answers_reads(from->state) ? Standing::Sender::serving : Standing::Sender::filling;
  } else if (const auto ended = model::find_ended(map, envelope.from_assignment);
             ended.assignment != nullptr && model::answers_reads(ended.assignment->state) &&
             ended.partition->at > horizon.txnseq) {
    standing.sender = Standing::Sender::ancestor;
    for (const auto& a : partition->assignments)
      if (a.server == ended.assignment->server && model::answers_reads(a.state)) standing.inherited = true;
  }
  return standing;
}

bool drops(const model::TombstoneState& state, Standing standing, bool snapshot, std::string_view key,
           const model::Version& version, bool key_absent) {
  if (version > state.floor) return false;
  // The tombstone of an expired record is new although its version is old, and cannot bring anything back.
  // Once collected it must be dropped, or the replicas would keep offering it to each other.
  if (model::is_expiry_version(version)) return key_absent && standing.complete && version <= state.horizon.at(key);
  const bool current = standing.sender == Standing::Sender::serving || standing.sender == Standing::Sender::ancestor;
  if (current && snapshot && !standing.complete) return false;
  // The round waits for the records that a serving replica has inherited, and only its ancestor's log delivers them.
  if (standing.inherited) return version <= state.horizon.at(key);
  // No round verifies the records of a replica outside the map, so they count as new writes.
  if (standing.sender == Standing::Sender::removed || standing.sender == Standing::Sender::ancestor) return true;
  return version <= state.horizon.at(key);
}

}  // namespace cantle::proto::tombstones
