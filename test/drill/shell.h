// Shell: runs commands with --json as an operator does, logs them, and interrupts some of them.
#pragma once

#include <functional>
#include <map>
#include <set>

#include "test/drill/world.h"

namespace cantle::drill {

// One JSON object.
class Row {
 public:
  explicit Row(const std::string& json = "{}");
  bool has(const std::string& name) const { return fields_.contains(name); }  // false if it is null
  const std::string& operator[](const std::string& name) const;
  base::WallMs time(const std::string& name) const;
  std::set<std::string> list(const std::string& name) const;
  std::map<std::string, Row> by_table(const std::string& name) const;  // of an array of objects

 private:
  std::map<std::string, std::string> fields_;
};
std::vector<Row> parse_rows(const std::string& lines);

struct Output {
  int status = 0;
  std::vector<Row> rows;  // of all attempts, like `errors`
  std::string errors;
  bool repeated = false;

  const Row& last() const;
  // Whether one line on stderr has both words.
  bool says(const std::string& word, const std::string& other = "") const;
};

class Shell {
 public:
  using Statuses = std::set<int>;
  Shell(World& world, uint64_t seed) : world_(world), random_(seed) {}

  // Repeats the command after a temporary failure. It must end with one of the statuses.
  Output run(const Command& command, const Statuses& expected = {0});
  // The same, but first the command may be killed or get a storage fault. It is then repeated, unless `finished` finds
  // that its work is done.
  Output perform(const Command& command, const Statuses& expected = {0}, const std::function<bool()>& finished = {});

  // A service is restarted by supervise() if it has exited.
  void start_service(const std::string& name, const Command& command);
  bool stop_service(const std::string& name);  // false if it was not started
  void supervise();

  void expect_sync_time(base::Duration time) { sync_time_ = time; }
  size_t commands() const { return commands_; }  // started so far

 private:
  struct Service {
    Command command;
    std::shared_ptr<Program> program;
    size_t logged = 0;  // bytes of its stderr
  };
  std::shared_ptr<Program> start(Command command, const char* suffix);
  base::Duration time_limit() const;
  bool attempt(const Command& command, base::Duration lifetime, Output& output);
  Output finish(const Command& command, const Statuses& expected, Output output);
  StorageFault draw_fault(uint64_t calls_max);
  void log_lines(const std::string& prefix, const std::string& lines);
  void log_services();

  World& world_;
  base::SeededRandom random_;
  base::Duration typical_ = 20ms;  // a running median of the commands' durations
  base::Duration sync_time_{};
  size_t commands_ = 0;
  std::map<std::string, Service> services_;
};

}  // namespace cantle::drill
