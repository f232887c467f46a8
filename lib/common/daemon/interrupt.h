// Reports how far a command got when SIGINT or SIGTERM ends it.
//
//   daemon::set_interrupt_note("run the command again to delete the rest");
//   daemon::set_interrupt_progress("deleted at least 3000 records");
//
// The signal handler prints the report, so it also works while the command blocks. The process then ends by that
// signal. A signal that is ignored or has another handler is left alone.
// Threads: call these from the main thread.
#pragma once

#include <functional>
#include <string>

namespace cantle::daemon {

// Called by run(). `format` turns a message into a line for stderr. Until then, the other functions do nothing.
void enable_interrupt_reports(std::function<std::string(const std::string&)> format);

// Without a note, nothing is reported.
void set_interrupt_note(const std::string& note);
void set_interrupt_progress(const std::string& progress);

}  // namespace cantle::daemon
