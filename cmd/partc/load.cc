// load: an input into a table, with figures.
#include "cmd/partc/bulk/load.h"

#include <sys/stat.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>

#include "cmd/partc/bulk/input_feed.h"
#include "cmd/partc/bulk/sweep_pause.h"
#include "cmd/partc/formats/duplicates.h"
#include "cmd/partc/gap_log.h"
#include "cmd/partc/redis/load_guard.h"
#include "cmd/partc/stream.h"
#include "cmd/partc/ttl.h"
#include "cmd/partc/verbs.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/interrupt.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/signal.h"
#include "lib/common/model/map/redis_guard.h"

namespace cantle::partc {

namespace {

std::string progress_line(const client::LoadFigures& f, const client::Client& client, uint64_t size, uint64_t parsed,
                          base::Instant now) {
  std::string line = "load: " + std::to_string(f.acknowledged) + " records, " +
                     size_text(static_cast<double>(f.bytes)) + ", " +
                     std::to_string(static_cast<uint64_t>(f.records_per_second(now))) + " records/s, " +
                     size_text(f.bytes_per_second(now)) + "/s";
  if (f.rejected > 0) line += ", " + std::to_string(f.rejected) + " rejected";
  if (const auto& retries = client.counts().retries; retries > 0) line += ", " + std::to_string(retries) + " retries";
  if (size > 0 && f.bytes > 0 && f.input_bytes > 0) {
    const double acknowledged_input =
        static_cast<double>(f.input_bytes) * static_cast<double>(f.acknowledged) / static_cast<double>(parsed);
    const double left = static_cast<double>(size) / acknowledged_input - 1;
    if (left > 0)
      line += ", " + duration_text(base::Duration(static_cast<int64_t>(f.seconds(now) * left * 1e9))) + " left";
  }
  return line;
}

void print_figures(const daemon::GlobalFlags& flags, const client::LoadFigures& f, const client::Client& client,
                   const base::WallMs gap_end_ms, uint64_t duplicates, client::Existing existing) {
  const bool gap = f.longest_gap.count() > 0;
  const auto now = f.ended;
  const auto ms = [](base::Duration d) { return static_cast<double>(d.count()) / 1e6; };
  std::vector<std::pair<std::string, daemon::Cell>> figures{
      {"records", f.acknowledged},
      {"bytes", f.bytes},
      {"rejected", f.rejected},
      {"seconds", f.seconds(now)},
      {"records_per_second", f.records_per_second(now)},
      {"megabytes_per_second", f.bytes_per_second(now) / 1e6},
      {"requests", f.requests},
      {"retries", client.counts().retries},
      {"latency_ms_p50", ms(f.latency.quantile(0.5))},
      {"latency_ms_p99", ms(f.latency.quantile(0.99))},
      {"latency_ms_max", ms(f.latency.max())},
      {"longest_gap_ms", ms(f.longest_gap)},
      {"longest_gap_end_unix_ms", gap ? daemon::Cell(gap_end_ms) : daemon::Missing{}},
      {"duplicates", duplicates}};
  if (existing == client::Existing::keep) figures.emplace_back("kept", f.kept);
  daemon::print_object(flags.format, figures);
}

base::Result<client::Existing> parse_existing(const LoadFlags& flags, const model::Metadata& map) {
  if (flags.existing == "overwrite") return client::Existing::overwrite;
  const auto flag = "--existing " + flags.existing;
  if (flags.duplicates == "last")
    return base::fail(base::Code::usage, flag + " never replaces a record, so use --duplicates first instead of last");
  if (map.replication != model::Replication::quorum)
    return base::fail(base::Code::invalid, flag + " needs a quorum table, because push table " + map.name +
                                               " has no conditional writes; omit the flag to overwrite records");
  return flags.existing == "keep" ? client::Existing::keep : client::Existing::refuse;
}

// Only a Redis table keeps other clients from damaging such a record, and pauses the sweeper while it is loaded.
base::Status refuse_redis_record(const client::Entry& entry, const std::string& table) {
  if (entry.deleted || (!model::is_redis_encoded(entry.value) && !entry.key.starts_with(model::kRedisReservedPrefix)))
    return base::ok();
  return base::fail(base::Code::invalid, "line " + std::to_string(entry.line) + ": key " + base::excerpt(entry.key) +
                                             " is a stored record of a Redis table, but table " + table +
                                             " is not one; load it into a table created with --redis");
}

// Parses a regular file once without storing it, so that a refused file stores nothing. False for a pipe, which cannot
// be read twice.
base::Result<bool> check_file(LoadFlags flags, std::optional<LoadGuard>& guard) {
  flags.check_only = !guard;
  flags.warn = nullptr;
  struct stat file {};
  const bool from_stdin = flags.file == "-";
  const int found = from_stdin ? ::fstat(STDIN_FILENO, &file) : ::stat(flags.file.c_str(), &file);
  if (found != 0 || !S_ISREG(file.st_mode)) return false;
  const off_t position = from_stdin ? ::lseek(STDIN_FILENO, 0, SEEK_CUR) : 0;
  Progress progress(flags.progress);
  progress.due(base::SystemClock().now());  // a short check shows nothing
  std::vector<client::Entry> entries;
  base::Status admitted;
  const auto add = [&](client::Entry&& entry) {
    if (guard)
      entries.push_back(std::move(entry));
    else if (admitted)
      admitted = refuse_redis_record(entry, flags.table);
  };
  const auto check_entries = [&] {
    auto checked = guard ? guard->check(entries) : admitted;
    entries.clear();
    return checked;
  };
  auto status = read_records(
      flags.file, flags,
      {.entry = add, .rejected = [](client::Rejected&&) {}},
      [&] {
        if (progress.due(base::SystemClock().now())) progress.show("load: checking the file");
        return check_entries();
      });
  progress.end();
  if (from_stdin) ::lseek(STDIN_FILENO, position, SEEK_SET);
  TRY(status);
  return true;
}

}  // namespace

base::Result<int> load(Tool& tool, const LoadFlags& flags) {
  client::LoadOptions options;
  options.table = flags.table;
  TRY_ASSIGN(options.level, parse_level(flags.level));
  TRY_ASSIGN(options.timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(options.ttl_ms, parse_ttl_flag(flags));
  options.window = flags.window;
  options.group.records = flags.batch;
  options.rate = flags.rate;
  TRY_ASSIGN(const auto format, client::parse_format(flags.format));
  TRY(parser_options(flags));  // reports a usage error without a cluster
  auto input = flags;
  input.strict = !flags.keep_going;
  TRY(prepare_input(tool, flags, &input));
  TRY_ASSIGN(auto input_options, parser_options(input));
  TRY_ASSIGN(auto* c, tool.client({.deadline = options.timeout}));
  TRY_ASSIGN(const auto map, tool.map(flags.table, options.timeout));
  TRY_ASSIGN(options.existing, parse_existing(flags, *map));
  options.has_redis_pages = client::has_redis_pages(*map);
  std::optional<LoadGuard> guard;
  if (options.has_redis_pages) {
    guard.emplace(client::RedisTable{*c, flags.table, options.timeout}, model::has_redis_field_ttls(map->options),
                  options.existing);
    TRY(guard->start());
  }
  TRY_ASSIGN(const bool checked, check_file(input, guard));
  const auto duplicates = input_options.duplicates;
  if (checked && duplicates->policy() == client::Duplicates::Policy::fail) input_options.duplicates = nullptr;
  tool.loop().refresh_now();  // the check may have taken long
  TRY_ASSIGN(auto gap_log, GapLog::open(flags.gap_log, tool.loop()));
  auto& loop = tool.loop();

  std::unique_ptr<client::InputFeed> feed;
  std::optional<base::Status> result;
  uint64_t shown = 0, parsed = 0;
  Progress progress(flags.progress);
  client::LoadHooks hooks;
  hooks.hungry = [&] { feed->more(); };
  hooks.finished = [&](base::Status status) { result = std::move(status); };
  if (gap_log) hooks.gap = [&](base::Instant end, base::Duration gap) { gap_log->add(end, gap); };
  hooks.rejected = [&](const client::Rejected& r) {
    if (++shown > flags.show_rejected) return;
    progress.end();
    tool.report(base::Code::invalid, "line " + std::to_string(r.line) + " rejected: " + r.why);
  };
  client::Loader loader(*c, options, hooks);
  SweepPause sweep_pause(*c, options, loader);
  std::optional<client::InputFeed::Portion> unchecked;  // the guard cannot run in a callback
  const auto add = [&](client::InputFeed::Portion&& portion) {
    parsed += portion.entries.size();
    for (auto& entry : portion.entries)
      if (const auto s = settle_ttl(input, entry); !s) return loader.stop(s.error());
    if (guard) {
      unchecked = std::move(portion);
      return;
    }
    for (const auto& entry : portion.entries)
      if (const auto admitted = refuse_redis_record(entry, flags.table); !admitted) return loader.stop(admitted.error());
    loader.add(std::move(portion));
  };
  TRY_ASSIGN(feed, client::InputFeed::open(loop, flags.file, format, input_options, add));
  // Ctrl-C: what is under way is waited for, so that the figures are true.
  io::Signal interrupted(loop, SIGINT, [&] {
    if (guard) guard->cancel();
    loader.stop({base::Code::cancelled, "interrupted; the acknowledged records are stored"});
  });
  daemon::set_interrupt_note("run the load again to complete it");
  loader.start();
  while (!result) {
    loop.run_for(std::chrono::milliseconds(200), [&] { return result || unchecked; });
    if (result) break;
    if (auto portion = std::exchange(unchecked, std::nullopt)) {
      const auto admitted = guard->admit(portion->entries);
      admitted ? sweep_pause.add(std::move(*portion)) : loader.stop(admitted.error());
    }
    daemon::set_interrupt_progress("stored at least " + std::to_string(loader.figures().acknowledged) + " records");
    if (const auto now = loop.now(); progress.due(now))
      progress.show(progress_line(loader.figures(), *c, feed->size(), parsed, now));
  }
  progress.end();
  auto f = loader.figures();
  if (*result && guard && guard->has_heads()) result = sweep_pause.start();
  if (*result && guard) result = guard->finish(options.ttl_ms, f, hooks.rejected);
  if (*result) result = sweep_pause.confirm();

  if (!*result && f.acknowledged == 0) return base::fail(result->error());  // there is nothing to measure
  if (f.rejected > flags.show_rejected)
    tool.report(base::Code::invalid, std::to_string(f.rejected) + " records rejected in total");
  print_figures(tool.flags(), f, *c, GapLog::wall_ms(loop, f.longest_gap_end), duplicates->count(), options.existing);
  if (gap_log) TRY(gap_log->close());
  if (!*result) return base::fail(result->error());
  return f.rejected > 0 ? daemon::kExitFailed : daemon::kExitDone;
}

}  // namespace cantle::partc
