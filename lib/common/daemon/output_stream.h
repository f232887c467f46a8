// What happens when stdout is closed. Implemented in output.cc.
#pragma once

#include <functional>

#include "lib/common/daemon/output.h"

namespace cantle::daemon {

// By default, a write to a closed pipe ends the program with status 0. After this call the output is discarded instead,
// so that the program finishes its change or check and exits with the real status.
void continue_after_closed_output();
// True once a write has found stdout to be a closed pipe. A command that only streams output must poll this and stop.
bool output_closed();

// Sets what runs before the program exits because a write to stdout failed. Null: nothing.
void before_closed_output_exit(std::function<void()> action);

}  // namespace cantle::daemon
