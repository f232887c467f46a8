// Runner: runs each seed of the drill in its own process and temporary directory, and adds up what the seeds did.
//
// Environment: STEPS=n actions per seed; ACTIONS=a,b runs exactly these; TRACE=1 prints the action log as it is
// written; KEEP=1 keeps the directory.
#pragma once

#include <cstdio>
#include <functional>

#include "test/drill/world.h"

namespace cantle::drill {

class Runner {
 public:
  using MakeWorld = std::function<std::unique_ptr<World>(uint64_t seed)>;
  struct Outcome {
    std::string violation, log;  // empty if the seed passed
    uint64_t trace_hash = 0;
  };

  explicit Runner(MakeWorld make_world);
  // Forked copies of a runner share their counts.
  Outcome run(uint64_t seed) const;
  // Prints the counts. False if a long run hardly ever performed one of the actions or checks.
  bool report_counts() const;

 private:
  [[noreturn]] void run_in_child(uint64_t seed) const;

  MakeWorld make_world_;
  std::shared_ptr<FILE> counts_;  // lines of "NUMBER NAME"
};

// These act on the running seed. Every name that is counted, even with 0, must be frequent in a long run.
void log(base::WallMs now, const std::string& text);
void begin_section(const std::string& title);  // logged only if a line follows
void count(const std::string& name, uint64_t times = 1);

std::string file_text(const std::string& path);
uint64_t number_in_environment(const char* name, uint64_t otherwise);

}  // namespace cantle::drill
