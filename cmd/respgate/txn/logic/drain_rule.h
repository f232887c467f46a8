// DrainRule: decides whether a command, MULTI block or script may use the margin above a table's max_bytes.
//
// The margin is for consumers, which also write: they move a job, lock it and record its result. Producers must not get
// it, or they would use it up. Redis judges a script by its first write, which would refuse most queue libraries.
//
// A unit gets the margin if it adds nothing, if it consumes, or if it has the shape of a worker's bookkeeping: a small
// block that sets a TTL, a lock, a registration in a set, or the record of a job in progress. Key names play no part.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>

namespace cantle::respgate {

// What a command does to the size of a table.
enum class WriteKind : uint8_t {
  undeclared,  // counts as `adds`
  adds,
  adds_with_ttl,
  adds_fields,  // the arguments are a key and pairs of a field and a value
  adds_scores,  // the arguments are a key and pairs of a score and a member, perhaps after options
  locks,        // creates a key with a TTL only if it is absent
  registers,    // adds one member to a set that stays small
  appends,      // to a list or stream
  consumes,     // pops, acknowledges or deletes
  expires,      // only sets a TTL
  neutral,      // includes trimming, because producers do that too
};

class DrainRule {
 public:
  // Notes a command that wrote. `found`: its reply was neither null nor 0.
  void note(WriteKind kind, std::span<const std::string> args, bool found);
  void allow() { consumes_ = true; }
  // `compound`: it is a MULTI block or script.
  bool drains(bool compound) const;

 private:
  size_t additions_ = 0, added_bytes_ = 0;
  std::optional<size_t> field_, scored_;  // hashes of the names in the last writes of a single field and a single score
  bool consumes_ = false, appends_ = false, sets_ttl_ = false, locks_or_registers_ = false;
};

}  // namespace cantle::respgate
