// The file DIR/suspect marks an index that must be rebuilt, and holds the reason.
//
// LMDB can crash on a damaged page. The signal handlers write the file first, so that the next start rebuilds the index
// instead of crashing again.
#pragma once

#include <atomic>
#include <string>
#include <string_view>

namespace cantle::store {

void mark_suspect(const std::string& dir, std::string_view why);  // best effort
std::string suspect_reason(const std::string& dir);               // empty: not marked

// From now on a SIGBUS in the map of DIR/data.mdb, or another crash during an LmdbCall on `dir`, marks `dir` and then
// takes its normal course. A SIGBUS elsewhere, as in lock.mdb on a full disk, says nothing about the index.
// One directory per process; call before opening the index.
void mark_suspect_on_crash(const std::string& dir);
bool marks_suspect_on_crash(const std::string& dir);

// The scope of a call into LMDB. A crash elsewhere is a bug, and must not cost the index.
class LmdbCall {
 public:
  explicit LmdbCall(bool watched) : outer_(active()) { active_.store(watched, std::memory_order_relaxed); }
  ~LmdbCall() { active_.store(outer_, std::memory_order_relaxed); }
  LmdbCall(const LmdbCall&) = delete;
  LmdbCall& operator=(const LmdbCall&) = delete;
  static bool active() { return active_.load(std::memory_order_relaxed); }

 private:
  static inline thread_local std::atomic<bool> active_{false};
  bool outer_;
};

}  // namespace cantle::store
