// sim [--seeds N] [--mutants NAME…]: the simulator. GoogleTest's flags, and SEED, SEEDS, FIRST, TRACE (seeds.h);
// --seeds N is SEEDS=N; --mutants: mutants.h; MUTANT=NAME breaks what is run in that way. Anything else is
// refused: who believes that it ran more seeds than it did believes what is not so.
#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>
#include <string_view>

#include "lib/common/base/log_observer.h"
#include "test/mutants/mutant.h"
#include "test/sim/mutants.h"
#include "test/sim/process.h"
#include "test/sim/seeds.h"

int main(int argc, char** argv) {
  testing::InitGoogleTest(&argc, argv);
  cantle::sim::set_program(argv[0]);
  cantle::base::set_log_level(cantle::base::Level::panic);
  cantle::base::set_log_observer(cantle::sim::Process::observe_log);
  const bool all_mutants = argc > 1 && std::string_view(argv[1]) == "--mutants";
  const char* mutant = std::getenv("MUTANT");
  if ((all_mutants || mutant != nullptr) && !cantle::mutants::linked) {
    std::fprintf(stderr, "sim: this build has no mutants; use the one that make test-mutants builds\n");
    return all_mutants ? 2 : 64;
  }
  if (all_mutants) return cantle::sim::run_mutants({argv + 2, argv + argc});
  for (int i = 1; i < argc; i += 2) {
    if (std::string_view(argv[i]) != "--seeds" || i + 1 == argc || std::strtoull(argv[i + 1], nullptr, 10) == 0) {
      std::fprintf(stderr, "usage: sim [--seeds N] [--gtest_...] | sim --mutants NAME...\n");
      return 64;
    }
    ::setenv("SEEDS", argv[i + 1], 1);
  }
  if (mutant != nullptr) cantle::base::set_mutant(mutant);
  return RUN_ALL_TESTS();
}
