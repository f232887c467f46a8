#include "cmd/partc/top/top.h"

#include <unistd.h>

#include <algorithm>
#include <cmath>
#include <functional>
#include <optional>

#include "cmd/partc/top/layout.h"
#include "cmd/partc/top/rates.h"
#include "cmd/partc/top/screen.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/output_stream.h"
#include "lib/common/io/loop.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"

namespace cantle::partc {
namespace {

constexpr base::Duration kTopIntervalMin = std::chrono::milliseconds(100);

struct Survey {
  LoadSample sample;
  std::vector<base::Error> errors;
};

// Asks all live partition servers at once. Fails only if none answers. Returns early once `quit` is true.
base::Result<Survey> survey_servers(client::Client& client, base::Duration timeout, const std::function<bool()>& quit) {
  // If the list cannot be refreshed, the known servers are asked.
  const auto refreshed = std::make_shared<bool>(false);
  client.servers().refresh([refreshed] { *refreshed = true; });
  client.loop().run_for(timeout, [&] { return *refreshed || quit(); });
  const auto survey = std::make_shared<Survey>();
  size_t asked = 0;
  for (const auto& server : client.servers().all()) {
    if (!server.live || server.active.role != coord::Role::partd) continue;
    asked++;
    rpc::call(client, server.id, kRpc.partition_load, {}, timeout,
              [survey, id = server.id](base::Result<model::LoadReply> reply) {
                if (reply)
                  survey->sample[id] = std::move(*reply);
                else
                  survey->errors.push_back(std::move(reply).error().wrap("cannot read the load of " + id.name));
              });
  }
  client.loop().run_for(timeout + kSlack,
                        [&] { return survey->sample.size() + survey->errors.size() == asked || quit(); });
  if (!survey->sample.empty() || quit()) return *survey;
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

TopList make_top_list(const TopFlags& flags, bool aligned, std::vector<PartitionRate> rates) {
  if (!flags.table.empty()) std::erase_if(rates, [&](const auto& rate) { return rate.table != flags.table; });
  double total = 0;
  for (const auto& rate : rates) total += rate.requests();
  std::stable_sort(rates.begin(), rates.end(),
                   [&](const auto& a, const auto& b) { return sort_value(a, flags.sort) > sort_value(b, flags.sort); });
  TopList list{.summary = "active partitions: " + std::to_string(rates.size()) +
                          ", requests/s: " + std::to_string(std::llround(total)),
               .sort = flags.sort};
  if (flags.limit != 0 && rates.size() > flags.limit) rates.resize(flags.limit);
  for (const auto& rate : rates)
    list.rows.push_back({to_string(rate.id).substr(0, aligned ? 8 : std::string::npos), rate.table, rate.region.value,
                         rate.busiest.name, rounded(100 * rate.requests() / total, 10), rounded(rate.reads, 10),
                         rounded(rate.writes, 10), std::llround(rate.bytes), rounded(rate.mean_ms(), 1000), rate.keys});
  return list;
}

void print_top_list(daemon::Format format, bool interactive, const TopList& list) {
  if (interactive) {
    auto text = fit_list(list, screen_size().columns, SIZE_MAX);
    text.pop_back();
    return daemon::print_line(text);
  }
  if (format == daemon::Format::table) daemon::print_line(list.summary);
  daemon::Printer out(format, {"partition", "table", "region", "server", "percent", "reads_per_s", "writes_per_s",
                               "bytes_per_s", "mean_ms", "keys"});
  for (const auto& row : list.rows) out.row(row);
}

void show_top_list(Screen& screen, TopList list) {
  list.summary += "; q quits";
  screen.show([list = std::move(list)](ScreenSize size) { return fit_list(list, size.columns, size.rows); });
}

}  // namespace

base::Result<int> top(Tool& tool, const TopFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto interval, daemon::parse_duration(flags.interval));
  if (interval < kTopIntervalMin) return base::fail(base::Code::usage, "--interval must be at least 100ms");
  TRY_ASSIGN(auto* client, tool.client());
  if (!flags.table.empty()) TRY(tool.map(flags.table, timeout));
  const auto format = tool.flags().format;
  const bool interactive = format == daemon::Format::table && ::isatty(STDOUT_FILENO) != 0;
  const uint32_t count = flags.count.value_or(interactive ? 0 : 1);
  std::optional<Screen> screen;
  if (interactive && count == 0) screen.emplace(tool.loop());
  const auto quit = [&] { return screen && screen->closed(); };
  TRY_ASSIGN(auto before, survey_servers(*client, timeout, quit));
  if (screen) show_top_list(*screen, {"measuring"});
  bool complete = true;
  for (uint64_t round = 0; (count == 0 || round < count) && !daemon::output_closed(); round++) {
    tool.loop().run_for(interval, quit);
    TRY_ASSIGN(auto after, survey_servers(*client, timeout, quit));
    if (quit()) break;
    auto list = make_top_list(flags, format == daemon::Format::table, rates_between(before.sample, after.sample));
    if (!screen) print_top_list(format, interactive, list);
    for (const auto& error : after.errors.empty() ? before.errors : after.errors) {
      list.warnings.push_back(error.text);
      if (!screen || ::isatty(STDERR_FILENO) == 0) tool.report(error.code, error.text);
      complete = false;
    }
    if (screen) show_top_list(*screen, std::move(list));
    before = std::move(after);
  }
  if (screen) TRY(screen->status());
  return complete ? daemon::kExitDone : daemon::kExitTemporary;
}

}  // namespace cantle::partc
