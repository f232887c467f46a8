// Marks the output of a failed dump, scan or get, so that a load at the other end of the pipe fails too.
//
// A pipe does not tell its reader how the writer ended, and complete output has no trailer. So a writer that fails or
// gets a signal adds one last line, which is a valid record in no format. SIGKILL leaves no time for that.
#pragma once

#include <string_view>

#include "lib/common/daemon/output.h"

namespace cantle::partc {

// A signal can cut a record, and this text then follows it on the same line. No complete output contains it: JSON and
// CSV have no raw control character (this one is ASCII "cancel"), TSV has no escape \!, and a deb822 dump refuses it.
// It is one word, so that xargs does not turn it into several plausible keys.
constexpr std::string_view kIncompleteLine = "\x18\\!partc:output-is-incomplete";

// Whether partc load reads the records that scan and get print in this format.
constexpr bool can_be_loaded(daemon::Format format) {
  return format == daemon::Format::json || format == daemon::Format::tsv;
}

// Writes that line to `fd` if it is destroyed, or a signal ends the process, before complete(). It does nothing for a
// terminal or for -1. Only one may exist at a time, in the main thread.
class IncompleteOutput {
 public:
  explicit IncompleteOutput(int fd);
  ~IncompleteOutput();
  IncompleteOutput(const IncompleteOutput&) = delete;
  IncompleteOutput& operator=(const IncompleteOutput&) = delete;

  void complete();

 private:
  int fd_;
};

}  // namespace cantle::partc
