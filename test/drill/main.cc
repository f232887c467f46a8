// The operator drill on real processes. Each site has the certificates and roles that zkctl setup writes.
//
// Environment: SEED, SEEDS, FIRST, DRILL_JOBS, CANTLE_BIN, and the variables in runner.h.
//
// DRILL_JOBS is the number of seeds that run at a time. A seed's directory is in TMPDIR or /dev/shm, and the processes
// log to its `logs` folder.
#include <absl/strings/str_split.h>
#include <fcntl.h>
#include <sched.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <map>
#include <thread>

#include "lib/common/base/check.h"
#include "lib/common/base/log.h"
#include "lib/common/io/timer.h"
#include "test/drill/runner.h"

namespace cantle::drill {
namespace {

namespace fs = std::filesystem;

fs::path own_directory() { return fs::read_symlink("/proc/self/exe").parent_path(); }
std::string preload(const char* library) { return "LD_PRELOAD=" + (own_directory() / library).string(); }

// Its output is appended to the files NAME.1 and NAME.2.
class Child final : public Program {
 public:
  Child(const fs::path& bin, const std::string& line, std::string name, std::vector<std::string> variables = {})
      : name_(std::move(name)) {
    std::vector<std::string> words = absl::StrSplit(line, ' ');
    pid_ = fork();
    CHECK(pid_ >= 0);
    if (pid_ != 0) return;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    // The drill's process group gets SIGCONT from `fg`, or when its shell exits. That must not resume a frozen server.
    setpgid(0, 0);
    for (const int fd : {1, 2}) {
      const int log = open(path(fd).c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600);
      CHECK(log >= 0);
      dup2(log, fd);
    }
    closefrom(3);
    execve((bin / words[0]).c_str(), pointers(words).data(), pointers(variables).data());
    std::perror((bin / words[0]).c_str());
    _exit(127);
  }
  ~Child() override { kill(); }

  std::optional<int> exit_status() override { return wait(WNOHANG); }
  std::string printed(int fd) override { return file_text(path(fd)); }
  void kill() override {
    if (!status_) ::kill(pid_, SIGKILL);
    wait(0);
  }
  void freeze() {
    if (status_) return;
    ::kill(pid_, SIGSTOP);
    siginfo_t info{};
    waitid(P_PID, pid_, &info, WSTOPPED | WEXITED | WNOWAIT);
  }
  bool was_resumed() const {
    siginfo_t info{};
    return !status_ && waitid(P_PID, pid_, &info, WCONTINUED | WNOHANG) == 0 && info.si_pid != 0;
  }
  std::optional<int> wait(int options) {
    if (int raw = 0; !status_ && waitpid(pid_, &raw, options) == pid_)
      status_ = WIFEXITED(raw) ? WEXITSTATUS(raw) : 128 + WTERMSIG(raw);
    return status_;
  }

 private:
  std::string path(int fd) const { return name_ + "." + std::to_string(fd); }
  static std::vector<char*> pointers(std::vector<std::string>& texts) {
    std::vector<char*> all(texts.size() + 1);
    for (size_t i = 0; i < texts.size(); i++) all[i] = texts[i].data();
    return all;
  }

  std::string name_;
  pid_t pid_ = 0;
  std::optional<int> status_;
};

class RealWorld final : public World {
 public:
  explicit RealWorld(fs::path bin) : bin_(std::move(bin)) {
    fs::create_directory("logs");
    if (own_network_) configure_network("ip link set lo up mtu 1500");
    for (const Site site : {0, 1}) {
      Child setup(bin_,
                  "zkctl setup " + path(site, "") + " " + host_ + " --mirror --no-metrics --config /dev/null --coord " +
                      coord_url(site) + " --user " + std::to_string(getuid()) + " --config-dir " +
                      path(site, "/hosts/" + host_),
                  "logs/setup");
      if (setup.wait(0) != 0) throw Violation("zkctl setup fails: " + setup.printed(2));
      certify_all_hosts(site);
    }
    poll_.start(5ms, 5ms);
  }

  io::Loop& loop() override { return loop_; }
  bool has_real_files() const override { return true; }
  uint64_t finish() override {
    for (const auto& [id, server] : servers_)
      if (server->was_resumed()) log(loop_.wall_ms(), "another process resumed " + id + " with SIGCONT");
    servers_.clear();
    return 0;
  }

  daemon::GlobalFlags client_flags(Site site) override {
    daemon::GlobalFlags flags;
    flags.coord = coord_url(site);
    flags.tls = {path(site, "/certs/ca.pem"), path(site, "/certs/admin.pem"), path(site, "/certs/admin.key")};
    return flags;
  }

  std::string writer_token(Site site) override {
    const auto text = file_text(path(site, "/mirror/token"));
    return text.substr(0, text.find('\n'));
  }

  std::shared_ptr<Program> start(const Command& command) override {
    for (const auto& [id, server] : servers_)
      if (server->exit_status()) throw Violation(id + " exited:\n" + server->printed(2));
    auto line =
        command.line + " --config " + (command.unit ? host_config(command.site) : path(command.site, "/admin.conf"));
    if (command.unit && line.starts_with("partc mirror")) line += mirror_identity(1, " --");
    if (line.starts_with("partc mirror run")) line += mirror_identity(0, " --from-");
    std::vector<std::string> variables;
    if (const auto& fault = command.fault; fault.call != 0)
      variables = {preload("drill_faults.so"),
                   "DRILL_FAULT=" + std::to_string(fault.call) + (fault.kills ? " 1" : " 0")};
    return std::make_shared<Child>(bin_, line, "logs/command" + std::to_string(++commands_), variables);
  }

  void start_server(Site site, size_t host, const std::string& id) override {
    const auto address =
        host_name(host) + ":" + std::to_string(ports_.try_emplace(id, 3000 + ports_.size()).first->second);
    const auto line = (id.starts_with('m') ? "mdserver run" : "partd run --rack " + id) + " --config " +
                      host_config(site) + " --id " + id + " --data-dir " + id + " --socket " +
                      fs::absolute(id + ".sock").string() + " --tcp-only --listen " + address + " --advertise " +
                      address;
    servers_[id] = std::make_unique<Child>(bin_, line, "logs/" + id, std::vector{preload("slow_sync.so")});
  }
  // Loopback addresses that no other drill uses, so that a stopped server keeps its port.
  std::string host_name(size_t host) const override {
    return "127." + std::to_string(64 * (host + 1) + (getpid() >> 16)) + "." + std::to_string((getpid() >> 8) % 256) +
           "." + std::to_string(getpid() % 256);
  }
  // The hosts share an embedded coordination service, so the server must not stop while it has the writer lock.
  void silence_server(Site site, const std::string& id) override {
    const int writer = open(path(site, "-coord/writer").c_str(), O_RDWR | O_CLOEXEC);
    struct flock lock {};
    lock.l_type = F_WRLCK;
    CHECK(fcntl(writer, F_OFD_SETLKW, &lock) == 0);
    servers_.at(id)->freeze();
    close(writer);
  }
  void kill_server(const std::string& id) override { servers_.erase(id); }
  void copy_data(const std::string& id) override {
    if (Child("/bin", "cp -a " + id + " " + id + ".copy", "logs/cp").wait(0) != 0) throw Violation("cannot copy " + id);
  }
  void restore_copy(const std::string& id) override {
    fs::remove_all(id);
    fs::rename(id + ".copy", id);
  }

  void set_sync_time(const std::string& id, base::Duration time) override {
    std::ofstream(id + ".sync-ms") << base::to_ms(time);
  }
  // All processes share the one link.
  bool set_link_rate(uint64_t mbit) override {
    const auto queue =
        mbit == 0 ? "pfifo limit 10000" : "tbf burst 16k latency 100ms rate " + std::to_string(mbit) + "mbit";
    if (own_network_) configure_network("tc qdisc replace dev lo root " + queue);
    return own_network_;
  }

 private:
  // With embedded coordination, zkctl setup takes one host. The others use its files.
  void certify_all_hosts(Site site) const {
    const auto issued = path(site, "/certs/" + host_);
    for (const char* suffix : {".pem", ".key"}) fs::remove(issued + suffix);
    auto line = "zkctl cert issue " + host_ + " --config /dev/null --dir " + path(site, "/certs");
    for (size_t host = 0; host < kHosts; host++) line += " --host " + host_name(host);
    if (Child issue(bin_, line, "logs/setup"); issue.wait(0) != 0)
      throw Violation(line + " fails: " + issue.printed(2));
    for (const char* suffix : {".pem", ".key"})
      fs::copy_file(issued + suffix, path(site, "/hosts/" + host_ + "/host" + suffix),
                    fs::copy_options::overwrite_existing);
  }
  static void configure_network(const std::string& line) {
    Child command("/sbin", line, "logs/network");
    if (command.wait(0) != 0) throw Violation(line + " fails: " + command.printed(2));
  }
  static std::string path(Site site, const std::string& rest) { return fs::absolute(kSiteNames[site] + rest); }
  static std::string coord_url(Site site) { return "file://" + path(site, "-coord"); }
  std::string host_config(Site site) const { return path(site, "/hosts/" + host_ + "/cantle.conf"); }
  static std::string mirror_identity(Site site, const std::string& prefix) {
    return prefix + "tls-ca " + path(site, "/mirror/ca.pem") + prefix + "tls-cert " + path(site, "/mirror/mirror.pem") +
           prefix + "tls-key " + path(site, "/mirror/mirror.key") + prefix + "token-file " +
           path(site, "/mirror/token");
  }

  fs::path bin_;
  const bool own_network_ = unshare(CLONE_NEWNET) == 0;  // needs root
  std::string host_ = host_name(0);
  io::Loop loop_;
  io::Timer poll_{loop_, [] {}};  // wakes the loop to look for commands that have ended
  std::map<std::string, size_t> ports_;
  std::map<std::string, std::unique_ptr<Child>> servers_;
  size_t commands_ = 0;
};

bool passes(const Runner& runner, uint64_t seed) {
  const auto outcome = runner.run(seed);
  const auto number = std::to_string(seed);
  auto text = outcome.log + "seed " + number + ": " + (outcome.violation.empty() ? "ok" : outcome.violation);
  if (!outcome.violation.empty()) text += "\n  repeat: SEED=" + number + " TRACE=1 KEEP=1 " + program_invocation_name;
  daemon::print_line(text);
  std::fflush(stdout);
  return outcome.violation.empty();
}

int run_seeds() {
  base::set_log_level(base::Level::error);
  const char* chosen = std::getenv("CANTLE_BIN");
  const auto bin = chosen != nullptr ? fs::absolute(chosen) : own_directory() / "../bin";
  const Runner runner([&](uint64_t) { return std::make_unique<RealWorld>(bin); });
  const auto first = number_in_environment("SEED", number_in_environment("FIRST", 1));
  const auto seeds = std::getenv("SEED") != nullptr ? 1 : number_in_environment("SEEDS", 1);
  const auto jobs = std::max<uint64_t>(1, number_in_environment("DRILL_JOBS", std::thread::hardware_concurrency() + 1));
  uint64_t passed = 0, failed = 0;
  for (uint64_t started = 0; passed + failed < seeds;) {
    if (started < std::min(seeds, passed + failed + jobs)) {
      const auto seed = first + started++;
      if (fork() != 0) continue;
      prctl(PR_SET_PDEATHSIG, SIGKILL);
      _exit(passes(runner, seed) ? 0 : 1);
    }
    int status = 1;
    ::wait(&status);
    ++(status == 0 ? passed : failed);
  }
  if (!runner.report_counts()) failed++;
  std::printf("%s passed, %s failed, 0 skipped\n", std::to_string(passed).c_str(), std::to_string(failed).c_str());
  return failed == 0 ? 0 : 1;
}

}  // namespace
}  // namespace cantle::drill

int main() { return cantle::drill::run_seeds(); }
