// Replaces the C library's file functions, to inject faults into calls on paths that contain "store/".
//
// The simulator links the replacements and sets the hooks. A real command gets them through LD_PRELOAD, and its fault
// from DRILL_FAULT="CALL KILLS".
#pragma once

#include <string_view>

namespace cantle::drill {

// Printed on the command's stderr when its fault happens.
constexpr std::string_view kFaultNotice = "injected a fault into ";

struct StorageFault {
  unsigned call = 0;   // counted from 1; 0: no fault
  bool kills = false;  // otherwise the call fails with EIO
};

// Of one command.
class CallHooks {
 public:
  virtual ~CallHooks() = default;
  virtual void die() = 0;  // if this returns, all later storage calls fail
  virtual void opened(int /*fd*/) {}
  virtual void closed(int /*fd*/) {}
  virtual bool captures(int /*fd*/, std::string_view /*bytes*/) { return false; }

  StorageFault fault;
};

// `current` returns the hooks of the running command, or null.
void set_call_hooks(CallHooks* (*current)());

}  // namespace cantle::drill
