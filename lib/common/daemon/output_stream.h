// Support for output of unlimited length. Implemented in output.cc.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <vector>

#include "lib/common/daemon/output.h"

namespace cantle::daemon {

// As Printer, but a table is printed in blocks of rows, so memory use is bounded. Columns only ever widen.
class StreamingPrinter {
 public:
  StreamingPrinter(Format format, std::vector<std::string> columns);
  ~StreamingPrinter();
  StreamingPrinter(const StreamingPrinter&) = delete;
  StreamingPrinter& operator=(const StreamingPrinter&) = delete;

  void row(std::vector<Cell> cells);

 private:
  void print_block();

  const Format format_;
  const std::vector<std::string> columns_;
  Printer lines_;               // for the formats that need no alignment
  std::vector<size_t> widths_;  // empty until the headings are printed
  std::vector<std::vector<Cell>> block_;
  size_t block_bytes_ = 0;
};

// By default, a write to a closed pipe ends the program with status 0. After this call the output is discarded instead,
// so that the program finishes its change or check and exits with the real status.
void continue_after_closed_output();
// True once a write has found stdout to be a closed pipe. A command that only streams output must poll this and stop.
bool output_closed();

// Sets what runs before the program exits because a write to stdout failed. Null: nothing.
void before_closed_output_exit(std::function<void()> action);

}  // namespace cantle::daemon
