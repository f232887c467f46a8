#include "test/sim/drill/sim_program.h"

#include <unistd.h>

#include <cstdio>
#include <ctime>
#include <thread>
#include <utility>

// The Makefile renames each main(), and wraps the two system functions.
extern "C" {
int partc_main(int, char**);
int partc_backup_main(int, char**);
int zkctl_main(int, char**);
int splitter_main(int, char**);
int __real_clock_gettime(clockid_t, timespec*);
ssize_t __real_getrandom(void*, size_t, unsigned);
}

namespace cantle::sim {

using namespace drill;

namespace {

Process* system_process = nullptr;
base::Random* system_random = nullptr;
std::map<const Process*, SimProgram*> started_programs;

// partc would execute partc-backup, which would replace the whole simulator.
auto main_of(const std::vector<std::string>& arguments) {
  if (arguments[0] != "partc") return arguments[0] == "zkctl" ? zkctl_main : splitter_main;
  for (const char* name : {"backup", "restore", "archive", "mirror"})
    if (arguments[1] == name) return partc_backup_main;
  return partc_main;
}

void wait_for_turn(sem_t& turn) {
  while (sem_wait(&turn) != 0) continue;
}

}  // namespace

extern "C" int __wrap_clock_gettime(clockid_t clock, timespec* time) {
  if (system_process == nullptr) return __real_clock_gettime(clock, time);
  const Duration now =
      system_process->now().since_boot + std::chrono::milliseconds(clock == CLOCK_REALTIME ? Process::kWallStart : 0);
  *time = {now / 1s, (now % 1s).count()};
  return 0;
}

extern "C" ssize_t __wrap_getrandom(void* to, size_t size, unsigned flags) {
  if (system_random == nullptr) return __real_getrandom(to, size, flags);
  for (size_t i = 0; i < size; i++) static_cast<char*>(to)[i] = static_cast<char>(system_random->u64());
  return static_cast<ssize_t>(size);
}

void replace_system_random(base::Random* random) { system_random = random; }

void SimProgram::take_over_system(Process& process) {
  system_process = &process;
  replace_system_random(&process.random());
  set_call_hooks([]() -> CallHooks* {
    const auto found = started_programs.find(Process::running());
    return found == started_programs.end() ? nullptr : found->second;
  });
  // The C library's own stream does not call the replacement of write().
  cookie_io_functions_t functions{};
  functions.write = [](void*, const char* bytes, size_t size) { return ::write(STDERR_FILENO, bytes, size); };
  stderr = fopencookie(nullptr, "w", functions);
  std::setvbuf(stderr, nullptr, _IONBF, 0);
}

void SimProgram::start(std::vector<std::string> words) {
  started_programs[&process_] = this;
  sem_init(&resumed_, 0, 0);
  sem_init(&blocked_, 0, 0);
  std::thread([this, arguments = std::move(words)]() mutable {
    wait_for_turn(resumed_);
    new_loop_context() = context();
    std::vector<char*> argv;
    for (auto& word : arguments) argv.push_back(word.data());
    returned_ = main_of(arguments)(static_cast<int>(argv.size()), argv.data());
    sem_post(&blocked_);
  }).detach();
}

void SimProgram::resume_if_ready() {
  process_.deliver([this] {
    if (process_.now() < deadline_ && !(*done_)()) return;
    sem_post(&resumed_);
    wait_for_turn(blocked_);
  });
  if (!process_.alive()) end(kKilled);
  if (returned_) end(*returned_);
}

bool SimProgram::run_until(const std::function<bool()>& done, Instant deadline) {
  if (process_.alive() && done()) return true;
  done_ = &done;
  deadline_ = deadline;
  sem_post(&blocked_);
  wait_for_turn(resumed_);
  return done();
}

// The command's code runs on until it blocks, but has no more effects.
void SimProgram::die() { process_.kill(); }

void SimProgram::end(int status) {
  if (status_) return;
  status_ = status;
  process_.kill();
  if (returned_) return;
  for (const int fd : files_) ::close(fd);
}

bool SimProgram::captures(int fd, std::string_view bytes) {
  if (fd != STDOUT_FILENO && fd != STDERR_FILENO) return false;
  if (process_.alive()) printed_.at(fd) += bytes;
  return true;
}

}  // namespace cantle::sim
