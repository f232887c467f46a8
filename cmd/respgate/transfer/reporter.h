// Reporter: the progress line, the report of an interrupt, and problems that do not end the command.
#pragma once

#include <string>

#include "lib/common/base/log.h"
#include "lib/common/daemon/app.h"
#include "lib/common/daemon/interrupt.h"
#include "lib/common/daemon/progress.h"

namespace cantle::respgate::transfer {

class Reporter {
 public:
  Reporter(bool asked, daemon::Format format) : line_(asked), format_(format) {}
  ~Reporter() { hide(); }
  Reporter(const Reporter&) = delete;
  Reporter& operator=(const Reporter&) = delete;

  // `note` describes the outcome if the command stops from now on.
  void set_note(const std::string& note) {
    note_ = note;
    daemon::set_interrupt_note(note);
  }
  const std::string& note() const { return note_; }

  void progress(const std::string& text, bool new_step = false) {
    daemon::set_interrupt_progress(text);
    if (line_.due(base::SystemClock().now()) || (new_step && line_.on())) line_.show(text);
  }
  void problem(base::Code code, const std::string& text) {
    hide();
    daemon::print_error("respgate", {code, text}, format_);
  }
  void warn(const std::string& text) {
    hide();
    base::log(base::Level::warn, "import", {{"warning", text}});
  }
  void hide() { line_.end(); }

 private:
  daemon::Progress line_;
  daemon::Format format_;
  std::string note_;
};

}  // namespace cantle::respgate::transfer
