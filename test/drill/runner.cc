#include "test/drill/runner.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <sstream>
#include <utility>

#include "cmd/partc-backup/backup/time_text.h"
#include "lib/common/base/check.h"
#include "test/drill/actions.h"

namespace cantle::drill {
namespace {

// A run fails unless everything happens once in this many steps, on average.
constexpr uint64_t kStepsPerCount = 300;
constexpr unsigned kSeedSecondsMax = 1200;

std::map<std::string, uint64_t> seed_counts;
std::string pending_title;

}  // namespace

void log(base::WallMs now, const std::string& text) {
  const auto line = std::exchange(pending_title, "") + backup::instant_text(now).substr(11, 12) + " " + text + "\n";
  std::fputs(line.c_str(), stderr);
}

void begin_section(const std::string& title) { pending_title = "== " + title + "\n"; }

void count(const std::string& name, uint64_t times) { seed_counts[name] += times; }

std::string file_text(const std::string& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

uint64_t number_in_environment(const char* name, uint64_t otherwise) {
  const char* text = std::getenv(name);
  return text != nullptr && *text != '\0' ? std::stoull(text) : otherwise;
}

Runner::Runner(MakeWorld make_world) : make_world_(std::move(make_world)) {
  FILE* file = std::tmpfile();
  CHECK(file != nullptr && fcntl(fileno(file), F_SETFL, O_APPEND) == 0);
  counts_.reset(file, [](FILE* open) { std::fclose(open); });
}

Runner::Outcome Runner::run(uint64_t seed) const {
  // The commands sync a file for each mark, which is fastest in memory.
  const char* parent = std::getenv("TMPDIR");
  auto directory = std::string(parent != nullptr ? parent : "/dev/shm") + "/cantle-drill-XXXXXX";
  CHECK(mkdtemp(directory.data()) != nullptr);
  std::fflush(nullptr);
  const pid_t child = fork();
  CHECK(child >= 0);
  if (child == 0) {
    std::filesystem::current_path(directory);
    run_in_child(seed);
  }
  int status = 0;
  rusage usage{};
  CHECK(wait4(child, &status, 0, &usage) == child);
  for (const auto& time : {usage.ru_utime, usage.ru_stime})
    dprintf(fileno(counts_.get()), "%ld CPU milliseconds\n", (time.tv_sec * 1000) + (time.tv_usec / 1000));

  Outcome outcome;
  std::ifstream(directory + "/hash") >> outcome.trace_hash;
  outcome.violation = status == 0 ? file_text(directory + "/violation")
                                  : "the drill crashed or hung, with wait status " + std::to_string(status);
  if (!outcome.violation.empty())
    outcome.log = "--- action log of seed " + std::to_string(seed) + "\n" + file_text(directory + "/actions.log");
  std::error_code ignored;
  if (number_in_environment("KEEP", 0) != 0)
    std::printf("seed %s: the files are in %s\n", std::to_string(seed).c_str(), directory.c_str());
  else
    std::filesystem::remove_all(directory, ignored);
  return outcome;
}

void Runner::run_in_child(uint64_t seed) const {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  alarm(kSeedSecondsMax);
  if (number_in_environment("TRACE", 0) == 0) {
    const int log = creat("actions.log", 0600);
    CHECK(log >= 0);
    dup2(log, STDERR_FILENO);
  }
  std::unique_ptr<World> world;
  try {
    world = make_world_(seed);
    run_drill(*world, seed);
  } catch (const std::exception& violation) {
    std::ofstream("violation") << violation.what();
  }
  if (world) std::ofstream("hash") << world->finish();
  for (const auto& [name, times] : seed_counts)
    dprintf(fileno(counts_.get()), "%s %s\n", std::to_string(times).c_str(), name.c_str());
  _exit(0);
}

bool Runner::report_counts() const {
  std::map<std::string, uint64_t> totals;
  std::ifstream lines("/proc/self/fd/" + std::to_string(fileno(counts_.get())));
  uint64_t number = 0;
  for (std::string name; std::getline(lines >> number >> std::ws, name);) totals[name] += number;
  const auto needed = totals["random steps"] / kStepsPerCount;
  bool enough = true;
  for (const auto& [name, total] : totals) {
    std::printf("%10s %s%s\n", std::to_string(total).c_str(), name.c_str(), total < needed ? ": TOO FEW" : "");
    enough = enough && total >= needed;
  }
  return enough;
}

}  // namespace cantle::drill
