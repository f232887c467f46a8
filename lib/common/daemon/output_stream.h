// What happens when stdout is closed, and how -o name prints keys. Implemented in output.cc.
#pragma once

#include <functional>
#include <string_view>

#include "lib/common/daemon/output.h"

namespace cantle::daemon {

// By default, a write to a closed pipe ends the program with status 0. After this call the output is discarded instead,
// so that the program finishes its change or check and exits with the real status.
void continue_after_closed_output();
// True once a write has found stdout to be a closed pipe. A command that only streams output must poll this and stop.
bool output_closed();

// Sets what runs before the program exits because a write to stdout failed. Null: nothing.
void before_closed_output_exit(std::function<void()> action);

// Makes -o name print Bytes unchanged instead of with %XX. Bytes that read_lines() would not return unchanged, such as
// a line break, are passed to `omitted` and not printed.
void print_literal_names(std::function<void(std::string_view)> omitted);

}  // namespace cantle::daemon
