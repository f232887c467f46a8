// The verbs of splitter; each returns its exit status.
#pragma once

#include "cmd/splitter/neighbours.h"
#include "cmd/splitter/point.h"
#include "lib/common/daemon/app.h"

namespace cantle::splitter {

struct AttemptFlags {
  std::string attempt;
  std::string table;  // where to look; empty: everywhere
  std::string timeout;
  bool progress = false;
};

base::Result<int> plan(const daemon::GlobalFlags& global, SplitFlags flags);
base::Result<int> split(const daemon::GlobalFlags& global, SplitFlags flags);
base::Result<int> merge(const daemon::GlobalFlags& global, MergeFlags flags);
base::Result<int> apply(const daemon::GlobalFlags& global, const SplitFlags& flags);
base::Result<int> status(const daemon::GlobalFlags& global, const std::string& table);
// The verbs wait, resume (which drives the operation) and abort (which drives and aborts it).
base::Result<int> follow(const daemon::GlobalFlags& global, const AttemptFlags& flags, bool drives, bool aborts);

}  // namespace cantle::splitter
