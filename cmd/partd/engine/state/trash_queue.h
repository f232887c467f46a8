// TrashQueue: truncated blocks of a quorum log that are not in the trash directory yet. They pin their segments.
#pragma once

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "cmd/partd/engine/state/log_tail.h"
#include "lib/common/base/check.h"

namespace cantle::store {

// The earlier of two positions, where sequence 0 means none.
inline JournalPosition earliest_needed(const JournalPosition& a, const JournalPosition& b) {
  return b.sequence != 0 && (a.sequence == 0 || b < a) ? b : a;
}

// The blocks that one truncation removed.
struct CutOff {
  std::string path;
  std::vector<TailBlock> blocks;
  bool writing = false;
};

class TrashQueue {
 public:
  void add(std::string path, std::vector<TailBlock> blocks) {
    CHECK(!blocks.empty());
    files_.push_back({std::move(path), std::move(blocks)});
  }
  // Calls start(path, blocks) for each file that is not being written.
  template <class F>
  void start_writes(const F& start) {
    for (auto& file : files_)
      if (!std::exchange(file.writing, true)) start(file.path, file.blocks);
  }
  // Ends a write. True if this removed the file from the queue.
  bool end_write(const std::string& path, bool retry) {
    const auto file = std::find_if(files_.begin(), files_.end(), [&](const CutOff& e) { return e.path == path; });
    if (file == files_.end()) return false;
    file->writing = false;
    if (!retry) files_.erase(file);
    return !retry;
  }

  bool empty() const { return files_.empty(); }
  JournalPosition first_needed() const {
    JournalPosition first;
    for (const auto& file : files_) first = earliest_needed(first, file.blocks.front().frame.at);
    return first;
  }

 private:
  std::vector<CutOff> files_;
};

}  // namespace cantle::store
