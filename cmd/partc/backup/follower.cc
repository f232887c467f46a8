#include "cmd/partc/backup/follower.h"

#include <algorithm>

#include "lib/base/backoff.h"
#include "lib/client/rebalancer.h"
#include "lib/daemon/duration.h"
#include "lib/io/loop.h"
#include "lib/model/restore_marker.h"

namespace cantle::backup {

using base::Code;

constexpr base::Duration kDiscoverEvery = std::chrono::seconds(5), kPollEvery = std::chrono::milliseconds(100);
constexpr base::Duration kRestartPauseMin = std::chrono::seconds(1), kRestartPauseMax = std::chrono::seconds(30);

Follower::Follower(partc::Tool& source, client::Client& client, Destination& destination, partc::Job& job,
                   Options options)
    : source_(source),
      destination_(destination),
      job_(job),
      options_(std::move(options)),
      capture_(client, options_.scratch_directory) {}

base::Status Follower::resume(const Segment& last) {
  for (const auto& table : last.tables) stored_.insert(table.name);
  TRY_ASSIGN(const auto maps, discover());
  for (const auto& map : maps)
    if (const auto* entry = last.find(map->name);
        entry != nullptr && entry->uuid == map->table && !entry->cursor.empty())
      capture_.resume(map, *entry);
  return base::ok();
}

// A table that is being restored is left out until it is complete.
base::Result<std::vector<client::MapPtr>> Follower::discover() {
  source_.loop().refresh_now();
  client::Rebalancer cluster(source_.coordination(), source_.metadata());
  TRY_ASSIGN(const auto names, cluster.table_names());
  const auto& wanted = options_.tables;
  std::vector<client::MapPtr> maps;
  for (const auto& name : names) {
    // The caller may have no role on the others.
    if (!wanted.empty() && std::find(wanted.begin(), wanted.end(), name) == wanted.end()) continue;
    auto found = cluster.map(name);
    if (!found && found.error().code != Code::no_such_table) return base::fail(found.error());
    if (found && !(*found)->options.contains(model::kRestoringOption)) maps.push_back(std::move(*found));
  }
  for (const auto& followed : tables())
    if (std::none_of(maps.begin(), maps.end(), [&](const auto& map) { return map->table == followed->table; }))
      capture_.remove(followed->name);
  return maps;
}

base::Status Follower::copy_tables() {
  TRY_ASSIGN(const auto maps, discover());
  base::Status all = base::ok();
  for (const auto& map : maps) {
    auto status = destination_.needs_copy(*map, capture_.included(map->name)) ? copy(map) : base::ok();
    TRY(failure_);
    capture_.set_options(*map);
    if (status) continue;
    if (capture_.included(map->name) == nullptr) capture_.remove(map->name);
    if (all) all = base::fail(std::move(status).error().wrap("table " + map->name));
  }
  return all;
}

base::Status Follower::copy(const client::MapPtr& map) {
  const bool fresh = capture_.included(map->name) == nullptr;
  // The destination must know that the old copy is unusable before it is changed.
  if (fresh && stored_.contains(map->name)) TRY(store_instant());
  if (fresh) {
    TRY_ASSIGN(const bool standby, capture_.follow(map, options_.timeout));
    if (standby && options_.skip_standbys) {
      capture_.remove(map->name);
      return base::ok();
    }
  }
  const auto since = destination_.next_number();
  TRY_ASSIGN(auto entry, destination_.copy(map, [this] { return tick(); }));
  entry.since = since;
  capture_.include(map->name, std::move(entry));
  return base::ok();
}

base::Status Follower::cut() {
  for (const auto& [table, error] : capture_.remove_lost()) {
    if (error.code != Code::feed_lost) continue;
    source_.report(error.code,
                   "warning: changes of table " + table + " are lost, so it is copied again: " + error.text);
    job_.gap();
  }
  auto cut = capture_.cut(destination_.next_number());
  if (!cut) {
    const auto code = cut.error().code;
    if (code == Code::feed_lost || code == Code::no_such_table) return base::fail(Code::unavailable, cut.error().text);
    if (!client::is_transient(cut.error())) failure_ = base::fail(cut.error());
    return base::fail(cut.error());
  }
  if (cut->segment.tables.empty() && stored_.empty()) return base::ok();
  failure_ = destination_.store(*cut);
  TRY(failure_);
  stored_.clear();
  for (const auto& table : cut->segment.tables) stored_.insert(table.name);
  job_.reached(cut->segment.time_ms, source_.loop().refresh_now() - cut->taken);
  return base::ok();
}

base::Status Follower::store_instant() {
  // A pending cut has an earlier instant.
  for (int cuts = capture_.cutting() ? 2 : 1; cuts > 0; cuts--) {
    const auto status = client::retry_transient(source_.loop(), options_.timeout, [&]() -> base::Status {
      if (failure_) failure_ = options_.poll();
      auto attempt = failure_ ? cut() : failure_;
      return failure_ ? attempt : base::ok();
    });
    TRY(failure_);
    TRY(status);
  }
  return base::ok();
}

base::Status Follower::catch_up() {
  TRY(copy_tables());
  TRY(store_instant());
  // A lost feed shows only now.
  const auto followed = stored_;
  TRY(copy_tables());
  return tables().size() == followed.size() ? base::ok() : store_instant();
}

base::Status Follower::tick() {
  TRY(capture_.tick());
  const auto now = source_.loop().refresh_now();
  if (failure_ && now >= poll_at_) {
    poll_at_ = now + kPollEvery;
    failure_ = options_.poll();
  }
  if (failure_ && now >= cut_at_) {
    const auto status = cut();
    note("instant", status);
    // A copy in progress gets at least half of the time.
    const auto done = source_.loop().refresh_now();
    cut_at_ = std::max(now + (status ? options_.interval : kPollEvery), done + std::min(done - now, kPollEvery));
  }
  return failure_;
}

base::Status Follower::run() {
  auto& loop = source_.loop();
  for (base::Backoff backoff(2 * kDiscoverEvery, 10 * kRestartPauseMax);;) {
    const auto copied = copy_tables();
    TRY(failure_);
    if (!copied && (copied.error().code == Code::denied || copied.error().code == Code::invalid) && tables().empty())
      return copied;
    note("tables", copied);
    if (copied) backoff.reset();
    const auto pause = copied ? kDiscoverEvery : backoff.next();
    if (tables().size() != stored_.size()) cut_at_ = {};
    for (const auto until = loop.refresh_now() + pause; loop.refresh_now() < until;) {
      TRY(tick());
      loop.run_for(std::clamp<base::Duration>(cut_at_ - loop.refresh_now(), {}, kPollEvery), [] { return false; });
    }
  }
}

// Prints a problem when it begins or changes.
void Follower::note(const std::string& subject, const base::Status& status) {
  if (status) {
    problems_.erase(subject);
  } else if (auto& known = problems_[subject]; known != status.error()) {
    known = status.error();
    source_.report(known.code, "warning: " + known.text + "; retrying");
  }
  // A missed instant shows in the job's age.
  const auto lasting = problems_.find("tables");
  job_.set_problem(lasting == problems_.end() ? "" : lasting->second.text);
}

base::Result<base::Duration> parse_interval(const std::string& text) {
  TRY_ASSIGN(const auto interval, daemon::parse_duration(text));
  if (interval < kPollEvery) return base::fail(Code::usage, "--interval must be at least 100ms");
  return interval;
}

base::Status check_tables(partc::Tool& tool, const std::vector<std::string>& tables, const char* subcommand) {
  TRY(tool.require_coordination(subcommand));
  for (const auto& table : tables) TRY(client::Rebalancer(tool.coordination(), tool.metadata()).map(table));
  return base::ok();
}

base::Status keep_running(partc::Tool& tool, const std::function<base::Status()>& session) {
  constexpr base::Backoff kPauses(kRestartPauseMin / 2, kRestartPauseMax);
  for (uint64_t doublings = 1;; doublings++) {
    const auto began = tool.loop().refresh_now();
    auto status = session();
    if (tool.loop().refresh_now() - began > 2 * kRestartPauseMax || status) doublings = 0;
    if (status) continue;
    const auto code = status.error().code;
    if (code == Code::usage || code == Code::denied || code == Code::identity || code == Code::invalid ||
        code == Code::conflict)
      return status;
    tool.report(code, "warning: " + status.error().text + "; retrying");
    tool.loop().run_for(kPauses.after(doublings), [] { return false; });
  }
}

}  // namespace cantle::backup
