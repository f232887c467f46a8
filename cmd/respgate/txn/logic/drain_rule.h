// DrainRule: decides whether a command, MULTI block or script may use the margin above a table's max_bytes.
//
// The margin is for consumers, which also write: they move a job, lock it and record its result. Producers must not get
// it, or they would use it up. Redis judges a script by its first write, which would refuse most queue libraries.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

namespace cantle::respgate {

// What a command does to the size of a table.
enum class WriteKind : uint8_t {
  undeclared,  // counts as `adds`
  adds,
  adds_with_ttl,
  appends,   // to a list or stream
  consumes,  // pops, acknowledges or deletes
  expires,   // only sets a TTL
  neutral,   // includes trimming, because producers do that too
};

class DrainRule {
 public:
  // Notes a command that wrote. `found`: its reply was neither null nor 0.
  void note(WriteKind kind, std::span<const std::string> args, bool found);
  void allow() { consumes_ = true; }
  // `compound`: it is a MULTI block or script.
  bool drains(bool compound) const;

 private:
  size_t added_bytes_ = 0;
  bool consumes_ = false, appends_ = false, sets_ttl_ = false;
};

}  // namespace cantle::respgate
