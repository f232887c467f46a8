#include "cmd/respgate/stats/statistics.h"

#include <algorithm>

#include "cmd/respgate/script/script.h"
#include "lib/common/base/log.h"

namespace cantle::respgate {

namespace {
constexpr size_t kSlowLogKeysMax = 30, kSlowLogKeyBytes = 128;
constexpr std::chrono::seconds kRefusalLogInterval{10};
}  // namespace

std::string_view error_label(const Reply& reply) {
  if (reply.kind != Reply::Kind::error) return {};
  for (const std::string_view code :
       {"WRONGTYPE", "NOSCRIPT", "EXECABORT", "NOAUTH", "WRONGPASS", "NOPERM", "TRYAGAIN", "OUTCOMEUNKNOWN", "READONLY",
        "OOM", "UNBLOCKED", "NOGROUP", "BUSYGROUP", "BUSYKEY"})
    if (reply.text.starts_with(code)) return code;
  return "ERR";
}

void Statistics::record(const Unit& unit, base::Duration took, base::Instant now) {
  auto& command = calls[unit.name];
  ++command.total;
  command.durations.add(took);
  if (const auto error = error_label(unit.reply); !error.empty()) {
    ++errors[error];
    ++(unit.aborted ? command.rejected : command.failed);
  }
  ++commands;
  hits += unit.hits;
  misses += unit.misses;
  const auto number = base::to_ms(now.since_boot) / 1000;
  auto& second = seconds[number & 1];
  second = {number, second.number == number ? second.commands + 1 : 1};
}

uint64_t Statistics::commands_per_second(base::Instant now) const {
  const auto number = base::to_ms(now.since_boot) / 1000 - 1;
  const auto& second = seconds[number & 1];
  return second.number == number ? second.commands : 0;
}

void RefusalLog::add(const Unit& unit, const std::string& peer, base::Instant now) {
  ++total;
  if (now < quiet_until) return;
  quiet_until = now + kRefusalLogInterval;
  std::string command(unit.name);
  if (!unit.exec && !unit.steps.empty() && unit.steps[0].script.script)
    command += " " + unit.steps[0].script.script->digest;
  base::log(base::Level::warn, "command_refused",
            {{"command", command}, {"peer", peer}, {"error", unit.reply.text}, {"total", total}});
}

void SlowLog::add(Entry entry, const Unit& unit) {
  entry.id = next_id++;
  entry.words = {std::string(unit.name)};
  if (!unit.exec && !unit.steps.empty()) {
    const auto& step = unit.steps[0];
    entry.words[0] = step.args[0];
    auto keys = step.command->key_positions(step.args);
    keys.resize(std::min(keys.size(), kSlowLogKeysMax));
    for (const auto at : keys)
      entry.words.push_back(step.args[at].substr(0, kSlowLogKeyBytes) +
                            (step.args[at].size() > kSlowLogKeyBytes ? "..." : ""));
    if (step.args.size() > entry.words.size())
      entry.words.push_back("... (" + std::to_string(step.args.size() - entry.words.size()) + " more arguments)");
  }
  entries.push_front(std::move(entry));
  if (entries.size() > kEntriesMax) entries.pop_back();
}

}  // namespace cantle::respgate
