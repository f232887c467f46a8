#include "test/drill/shell.h"

#include <absl/strings/str_split.h>

#include <algorithm>

#include "cmd/partc-backup/backup/time_text.h"
#include "lib/client/json/json.h"
#include "test/drill/runner.h"

namespace cantle::drill {
namespace {

constexpr int kAttemptsMax = 3;
constexpr size_t kLoggedLineMax = 700;

std::vector<std::string> lines_in(const std::string& text) { return absl::StrSplit(text, '\n', absl::SkipEmpty()); }
const std::string& member_text(const client::JsonMember& member) {
  return member.json.empty() ? member.text : member.json;
}

}  // namespace

Row::Row(const std::string& json) {
  const auto members = client::parse_json_object(json);
  if (!members) throw Violation("not a JSON object: " + json);
  for (const auto& member : *members)
    if (member.kind != client::JsonMember::Kind::null) fields_[member.name] = member_text(member);
}

const std::string& Row::operator[](const std::string& name) const {
  if (!has(name)) throw Violation("the output has no field " + name);
  return fields_.at(name);
}

base::WallMs Row::time(const std::string& name) const { return backup::parse_time((*this)[name], 0).value(); }

std::set<std::string> Row::list(const std::string& name) const {
  std::set<std::string> texts;
  const auto elements = client::parse_json_array((*this)[name], 0, SIZE_MAX).value();
  for (const auto& element : elements) texts.insert(member_text(element));
  return texts;
}

std::map<std::string, Row> Row::by_table(const std::string& name) const {
  std::map<std::string, Row> rows;
  for (const auto& json : list(name)) rows.emplace(Row(json)["table"], Row(json));
  return rows;
}

std::vector<Row> parse_rows(const std::string& lines) {
  std::vector<Row> rows;
  for (const auto& line : lines_in(lines)) rows.emplace_back(line);
  return rows;
}

const Row& Output::last() const {
  if (rows.empty()) throw Violation("the command printed nothing");
  return rows.back();
}

bool Output::says(const std::string& word, const std::string& other) const {
  return std::ranges::any_of(lines_in(errors), [&](const std::string& line) {
    return !line.starts_with(kFaultNotice) && line.contains(word) && line.contains(other);
  });
}

void Shell::log_lines(const std::string& prefix, const std::string& lines) {
  for (const auto& line : lines_in(lines)) {
    log(world_.loop().wall_ms(), prefix + line.substr(0, kLoggedLineMax));
    count("faults: storage calls", line.starts_with(kFaultNotice) ? 1 : 0);
  }
}

void Shell::log_services() {
  for (auto& [name, service] : services_) {
    const auto news = service.program->printed(2).substr(service.logged);
    service.logged += news.size();
    // A service warns of every retry while a server is down.
    int retries = 0;
    for (const auto& line : lines_in(news))
      if (!line.contains("UNAVAILABLE") || ++retries == 1) log_lines("  [" + name + "] ", line);
  }
}

std::shared_ptr<Program> Shell::start(Command command, const char* suffix) {
  log_services();
  log_lines("  " + kSiteNames[command.site] + "$ ", command.line + suffix);
  count("commands");
  commands_++;
  command.line += " --json";
  return world_.start(command);
}

// A failback waits for dozens of commits in turn.
base::Duration Shell::time_limit() const { return 100s + 200 * sync_time_; }

// True if the command was killed or got its fault.
bool Shell::attempt(const Command& command, base::Duration lifetime, Output& output) {
  const auto began = world_.loop().refresh_now();
  const auto program = start(command, "");
  if (!world_.loop().run_for(lifetime, [&] { return program->exit_status().has_value(); })) program->kill();
  typical_ += (world_.loop().refresh_now() - began > typical_ ? typical_ : -typical_) / 8;
  output.status = program->exit_status().value();
  const bool killed = output.status == Program::kKilled;
  const auto printed = program->printed(1), errors = program->printed(2);
  log_lines("      ", printed + errors + (killed ? "killed" : "exit " + std::to_string(output.status)));
  count("faults: commands killed", killed ? 1 : 0);
  if (output.status > 128 && (!killed || world_.loop().now() - began >= time_limit()))
    throw Violation(command.line + " crashed or hung");
  for (auto& row : parse_rows(printed)) output.rows.push_back(std::move(row));
  output.errors += errors;
  return killed || errors.contains(kFaultNotice);
}

Output Shell::run(const Command& command, const Statuses& expected) {
  Output output;
  attempt(command, time_limit(), output);
  return finish(command, expected, std::move(output));
}

Output Shell::finish(const Command& command, const Statuses& expected, Output output) {
  const Statuses temporary{daemon::kExitUnknown, daemon::kExitUnavailable, daemon::kExitTemporary};
  for (int attempts = 1; !expected.contains(output.status); attempts++) {
    // A copy of a standby can be torn. The model decides whether this one may lack the key's writes.
    if (output.status == daemon::kExitFindings && output.says("table ", "Redis key ")) {
      output.status = 0;
      break;
    }
    if (attempts == kAttemptsMax || !temporary.contains(output.status))
      throw Violation(command.line + " exits with status " + std::to_string(output.status) + ": " +
                      lines_in("no error\n" + output.errors).back());
    world_.loop().run_for(1s, [] { return false; });
    output.repeated = true;
    attempt(command, time_limit(), output);
  }
  return output;
}

StorageFault Shell::draw_fault(uint64_t calls_max) {
  return {static_cast<unsigned>(1 + random_.below(1 + random_.below(calls_max))), random_.chance(0.3)};
}

Output Shell::perform(const Command& command, const Statuses& expected, const std::function<bool()>& finished) {
  for (Output output;; output.repeated = true) {
    auto next = command;
    auto lifetime = time_limit();
    if (command.line.contains("store/") && random_.chance(0.35)) {
      next.fault = draw_fault(250);
    } else if (random_.chance(0.4)) {
      const auto longest = typical_.count() << (1 + random_.below(5));
      lifetime = base::Duration(random_.below(longest));
    }
    if (!attempt(next, lifetime, output) || output.status == 0) {
      // A killed attempt's last change can commit after `finished` was checked, and the repeat is then refused.
      const bool refused = output.status == daemon::kExitNotThere || output.status == daemon::kExitConflict;
      if (output.repeated && refused && finished && finished()) output.status = 0;
      return finish(command, expected, std::move(output));
    }
    world_.loop().run_for(std::chrono::milliseconds(random_.below(500)), [] { return false; });
    if (!finished || !finished()) continue;
    output.status = 0;
    output.repeated = true;
    return output;
  }
}

void Shell::start_service(const std::string& name, const Command& command) {
  stop_service(name);
  auto first = command;
  if (random_.chance(0.5)) first.fault = draw_fault(600);
  auto program = start(first, " &");
  services_[name] = {command, std::move(program)};
}

bool Shell::stop_service(const std::string& name) {
  if (!services_.contains(name)) return false;
  const auto program = services_[name].program;
  program->kill();
  log_services();
  const int status = program->exit_status().value();
  log_lines("  [" + name + "] ", status == Program::kKilled ? "killed" : "exit " + std::to_string(status));
  if (status > 128 && status != Program::kKilled) throw Violation("service " + name + " crashed");
  services_.erase(name);
  return true;
}

void Shell::supervise() {
  const auto started = services_;
  for (const auto& [name, service] : started)
    if (service.program->exit_status()) start_service(name, service.command);
}

}  // namespace cantle::drill
