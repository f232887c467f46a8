// DrainRule: decides whether a command, MULTI block or script may use the margin above a table's max_bytes.
//
// The margin is for consumers, which also write: they move a job, lock it and record its result. Producers must not get
// it, or they would use it up. Redis judges a script by its first write, which would refuse most queue libraries.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>

namespace cantle::respgate {

class DrainRule {
 public:
  // Notes a command that wrote. `name` is in lower case. `found`: its reply was neither null nor 0.
  void note(std::string_view name, std::span<const std::string> args, bool found);
  void allow() { consumes_ = true; }
  // `compound`: it is a MULTI block or script.
  bool drains(bool compound) const;

 private:
  size_t added_bytes_ = 0;
  bool consumes_ = false, appends_ = false, sets_ttl_ = false;
};

}  // namespace cantle::respgate
