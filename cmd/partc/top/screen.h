// Screen: redraws a terminal and watches it for the key q.
//
// Invariants
//   * It reads keys and changes the terminal's modes only while the process is the terminal's foreground job.
//   * The modes are restored by the destructor, and before a signal ends or suspends the process.
// At most one Screen may exist, because it installs signal handlers. Threads: the loop's.
#pragma once

#include <csignal>
#include <cstddef>
#include <functional>
#include <map>
#include <string>

#include "lib/common/base/result.h"
#include "lib/common/io/timer.h"

namespace cantle::partc {

struct ScreenSize {
  size_t columns = 80, rows = 24;
  friend bool operator==(const ScreenSize&, const ScreenSize&) = default;
};

// Of standard output; the default if the terminal does not report a size.
ScreenSize screen_size();

class Screen {
 public:
  // Returns lines that fit into the given size, each with its newline.
  using Render = std::function<std::string(ScreenSize)>;

  explicit Screen(io::Loop& loop);
  ~Screen();
  Screen(const Screen&) = delete;
  Screen& operator=(const Screen&) = delete;

  // Draws now, and again when the terminal is resized.
  void show(Render render);
  // The user pressed q, or drawing failed.
  bool closed() const { return quit_ || !status_; }
  const base::Status& status() const { return status_; }

 private:
  void poll();
  void draw();

  Render render_;
  ScreenSize drawn_size_;
  bool quit_ = false;
  base::Status status_;
  std::map<int, struct sigaction> old_actions_;
  io::Timer timer_;
};

}  // namespace cantle::partc
