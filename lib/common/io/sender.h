// Sender: decides whether a gateway may still retry the writes of a client. It has no I/O.
//
// A client that times out closes its connection and continues on another. A late retry of its old write could then undo
// a newer, acknowledged one. But `echo ... | nc` also closes before the reply, and a server cannot tell a close from a
// half-close. The two differ in timing:
//
//   * A client that closes after a silence has given up. Its writes are not retried.
//   * A client that closes right after sending has finished. Each of its requests is retried for a short time, which
//     covers a redirect or a lock conflict, but not an outage.
//
// The first attempt of a write is always made. After one refused retry, the client's later writes must not run either,
// because they may depend on it.
#pragma once

#include <chrono>
#include <cstdint>

#include "lib/common/base/time.h"

namespace cantle::io {

class Sender {
 public:
  static constexpr std::chrono::milliseconds kSilence{50}, kRetryTime{1000};

  // Also call it when reading resumes, because the end of the input may have arrived during the pause.
  void sent(base::Instant now) { sent_at_ = now; }
  void closed(base::Instant now) {
    if (state_ == State::open) state_ = now - sent_at_ < kSilence ? State::finished : State::gave_up;
  }
  // A write has succeeded, so the requests that remain are a backlog and are not held up by an outage.
  void made_progress() {
    if (state_ == State::gave_up) state_ = State::finished;
  }

  // `elapsed` is the time since the request's first attempt. A refusal is final.
  bool allow_retry(base::Duration elapsed) {
    if (state_ == State::gave_up || (state_ == State::finished && elapsed >= kRetryTime)) state_ = State::cancelled;
    return !cancelled();
  }
  bool cancelled() const { return state_ == State::cancelled; }

 private:
  enum class State : uint8_t { open, finished, gave_up, cancelled };

  State state_ = State::open;
  base::Instant sent_at_{};
};

}  // namespace cantle::io
