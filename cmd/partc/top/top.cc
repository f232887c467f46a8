#include "cmd/partc/top/top.h"

#include <unistd.h>

#include <algorithm>
#include <cmath>

#include "cmd/partc/top/rates.h"
#include "lib/client/await.h"
#include "lib/daemon/duration.h"
#include "lib/daemon/output_stream.h"
#include "lib/wire/codec.h"

namespace cantle::partc {
namespace {

constexpr base::Duration kTopIntervalMin = std::chrono::milliseconds(100);
constexpr std::string_view kClearScreen = "\033[H\033[J";

struct Survey {
  LoadSample sample;
  std::vector<base::Error> errors;
};

// Asks all live partition servers at once. Fails only if none answers.
base::Result<Survey> survey_servers(client::Client& client, base::Duration timeout) {
  // If the list cannot be refreshed, the known servers are asked.
  (void)client::await<bool>(client.loop(), timeout,
                            [&](const client::Done<bool>& done) { client.servers().refresh([done] { done(true); }); });
  const auto survey = std::make_shared<Survey>();
  size_t asked = 0;
  for (const auto& server : client.servers().all()) {
    if (!server.live || server.active.role != coord::Role::partd) continue;
    asked++;
    client.call(
        server.id, "partition.load", {}, timeout, [survey, id = server.id](base::Result<std::string_view> answer) {
          auto reply = answer.and_then([](std::string_view bytes) { return wire::decode<model::LoadReply>(bytes); });
          if (reply)
            survey->sample[id] = std::move(*reply);
          else
            survey->errors.push_back(std::move(reply).error().wrap("cannot read the load of " + id.name));
        });
  }
  client.loop().run_for(timeout + kSlack, [&] { return survey->sample.size() + survey->errors.size() == asked; });
  if (!survey->sample.empty()) return *survey;
  if (!survey->errors.empty()) return base::fail(survey->errors.front());
  return base::fail(base::Code::unavailable, "no partition server is reachable; see zkctl status");
}

double sort_value(const PartitionRate& rate, const std::string& column) {
  if (column == "reads") return rate.reads;
  if (column == "writes") return rate.writes;
  if (column == "bytes") return rate.bytes;
  return column == "latency" ? rate.mean_ms() : rate.requests();
}

double rounded(double value, double scale) { return std::round(value * scale) / scale; }

void print_rates(Tool& tool, const TopFlags& flags, std::vector<PartitionRate> rates) {
  if (!flags.table.empty()) std::erase_if(rates, [&](const auto& rate) { return rate.table != flags.table; });
  double total = 0;
  for (const auto& rate : rates) total += rate.requests();
  std::stable_sort(rates.begin(), rates.end(),
                   [&](const auto& a, const auto& b) { return sort_value(a, flags.sort) > sort_value(b, flags.sort); });
  const auto summary =
      "active partitions: " + std::to_string(rates.size()) + ", requests/s: " + std::to_string(std::llround(total));
  if (flags.limit != 0 && rates.size() > flags.limit) rates.resize(flags.limit);
  const bool aligned = tool.flags().format == daemon::Format::table;
  if (aligned) daemon::print_line(summary);
  daemon::Printer out(tool.flags().format, {"partition", "table", "region", "server", "percent", "reads_per_s",
                                            "writes_per_s", "bytes_per_s", "mean_ms", "keys"});
  for (const auto& rate : rates)
    out.row({to_string(rate.id).substr(0, aligned ? 8 : std::string::npos), rate.table, rate.region.value,
             rate.busiest.name, rounded(100 * rate.requests() / total, 10), rounded(rate.reads, 10),
             rounded(rate.writes, 10), std::llround(rate.bytes), rounded(rate.mean_ms(), 1000), rate.keys});
}

}  // namespace

base::Result<int> top(Tool& tool, const TopFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto interval, daemon::parse_duration(flags.interval));
  if (interval < kTopIntervalMin) return base::fail(base::Code::usage, "--interval must be at least 100ms");
  TRY_ASSIGN(auto* client, tool.client());
  if (!flags.table.empty()) TRY(tool.map(flags.table, timeout));
  const bool interactive = tool.flags().format == daemon::Format::table && ::isatty(STDOUT_FILENO) != 0;
  const uint32_t count = flags.count.value_or(interactive ? 0 : 1);
  TRY_ASSIGN(auto before, survey_servers(*client, timeout));
  bool complete = true;
  for (uint64_t round = 0; (count == 0 || round < count) && !daemon::output_closed(); round++) {
    tool.loop().run_for(interval, [] { return false; });
    TRY_ASSIGN(auto after, survey_servers(*client, timeout));
    if (interactive && count == 0) (void)!::write(STDOUT_FILENO, kClearScreen.data(), kClearScreen.size());
    print_rates(tool, flags, rates_between(before.sample, after.sample));
    for (const auto& error : after.errors.empty() ? before.errors : after.errors) {
      tool.report(error.code, error.text);
      complete = false;
    }
    before = std::move(after);
  }
  return complete ? daemon::kExitDone : daemon::kExitTemporary;
}

}  // namespace cantle::partc
