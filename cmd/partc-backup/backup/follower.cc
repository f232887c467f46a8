#include "cmd/partc-backup/backup/follower.h"

#include <algorithm>

#include "cmd/partc-backup/backup/logic/omission.h"
#include "lib/common/base/backoff.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/timeline.h"
#include "lib/control/cluster/rebalancer.h"

namespace cantle::backup {

using base::Code;

constexpr base::Duration kDiscoverEvery = std::chrono::seconds(5), kPollEvery = std::chrono::milliseconds(100);
constexpr base::Duration kRestartPauseMin = std::chrono::seconds(1), kRestartPauseMax = std::chrono::seconds(30);
constexpr base::Duration kNewTableWait = std::chrono::minutes(1);

Follower::Follower(partc::Tool& source, client::Client& client, Destination& destination, partc::Job& job,
                   Options options)
    : source_(source),
      destination_(destination),
      job_(job),
      options_(std::move(options)),
      capture_(client, options_.scratch_directory),
      incomplete_(destination.problem()) {
  capture_.select(source, options_.tables);
  if (!incomplete_) job_.set_problem(incomplete_.error().text);
}

base::Status Follower::resume(const Segment& last) {
  TRY(client::retry_transient(source_.loop(), options_.timeout, [this] { return capture_.refresh(); }));
  for (const auto& entry : last.tables) {
    stored_.insert(entry.uuid);
    if (entry.cursor.empty()) continue;
    TRY(capture_.with_table(entry.name, [&](const client::MapPtr& map) {
      if (entry.uuid == map->table) capture_.resume(map, entry);
      return base::ok();
    }));
  }
  return base::ok();
}

// Not an error, because dropping one table must not stop the job for the others.
void Follower::warn_of_absent_tables() {
  for (const auto& name : options_.tables) {
    if (capture_.listed().contains(name))
      absent_.erase(name);
    else if (absent_.insert(name).second)
      source_.report(Code::no_such_table, "warning: table " + base::excerpt(name) +
                                              " does not exist and is not copied; correct the list of tables");
  }
}

base::Status Follower::copy_tables() {
  warn_of_absent_tables();
  failed_.clear();
  base::Status all = base::ok();
  auto wanted = capture_.listed();  // a copy, because cuts change the list
  destination_.forget_unlisted(wanted);
  std::erase_if(lost_, [&](const auto& lost) {
    const auto same = [&](const auto& table) { return table.second.table_uuid == lost.first; };
    return std::ranges::none_of(wanted, same) && partc::was_dropped(source_, lost.first).value_or(false);
  });
  for (const auto& map : tables())
    if (!destination_.needs_copy(*map, capture_.included(map->name))) wanted.erase(map->name);
  for (const auto& [name, config] : wanted) {
    auto status = capture_.with_table(name, std::bind_front(&Follower::copy, this));
    TRY(failure_);
    if (status) continue;
    failed_.insert(name);
    if (capture_.included(name) == nullptr) {
      capture_.remove(name);
      if (!stored_.contains(config.table_uuid) && !client::is_transient(status.error()))
        capture_.omit(config.table_uuid, omission::kFailed);
    }
    if (all) all = base::fail(std::move(status).error().wrap("table " + name));
    TRY(tick());  // the failure may have taken long
  }
  return all;
}

base::Status Follower::copy(const client::MapPtr& map) {
  if (capture_.included(map->name) == nullptr) {
    const auto lost = lost_.find(map->table);
    TRY_ASSIGN(const auto reason,
               destination_.refusal(map, lost != lost_.end() && model::is_timeline_change(lost->second)));
    if (!reason.empty()) {
      capture_.omit(map->table, reason);
      return base::ok();
    }
    if (capture_.omits(map->table)) capture_.omit(map->table, omission::kCopying);
    if (lost != lost_.end()) {
      source_.report(Code::feed_lost, "warning: changes of table " + map->name +
                                          " are lost, so it is copied again: " + lost->second.text);
      job_.gap();
      lost_.erase(lost);
    }
    TRY(capture_.follow(map, options_.timeout));
  }
  const auto since = destination_.next_number();
  TRY_ASSIGN(auto entry, destination_.copy(map, [this] { return tick(); }));
  entry.since = since;
  capture_.include(map->name, std::move(entry));
  return base::ok();
}

bool Follower::must_copy() const {
  return std::ranges::any_of(capture_.missing(), [this](const auto& name) { return !failed_.contains(name); });
}

// True if the next instant has to wait for a copy.
bool Follower::held() {
  lost_.merge(capture_.remove_lost());
  const auto now = source_.loop().refresh_now();
  for (const auto& name : capture_.missing()) {
    if (!held_since_) held_since_ = now;
    const auto uuid = capture_.listed().at(name).table_uuid;
    if (!stored_.contains(uuid) && now - *held_since_ >= kNewTableWait) capture_.omit(uuid, omission::kCopying);
  }
  if (capture_.missing().empty()) held_since_.reset();
  return held_since_.has_value();
}

base::Status Follower::cut() {
  auto cut = capture_.cut(destination_.next_number());
  if (!cut) {
    if (!client::is_transient(cut.error())) failure_ = base::fail(cut.error());
    return base::fail(cut.error());
  }
  auto& segment = cut->segment;
  if (segment.tables.empty() && stored_.empty() && !options_.lists_all_tables) return base::ok();
  stored_.clear();
  for (const auto& table : segment.tables) stored_.insert(table.uuid);
  if (options_.lists_all_tables)
    for (const auto& name : capture_.unselected()) segment.omitted.emplace(name, omission::kUnselected);
  failure_ = destination_.store(*cut);
  TRY(failure_);
  if (!stored_.empty()) job_.reached(segment.time_ms, source_.loop().refresh_now() - cut->taken);
  incomplete_ = destination_.problem();
  for (const auto& [name, reason] : segment.omitted)
    if (incomplete_ && (reason == omission::kCopying || reason == omission::kFailed))
      incomplete_ =
          base::fail(Code::unavailable, "the newest instant lacks table " + name + ", which is not copied yet");
  return base::ok();
}

base::Status Follower::store_instant() {
  capture_.cancel_cut();
  base::Status attempt = base::ok();
  TRY(client::retry_transient(source_.loop(), options_.timeout, [&]() -> base::Status {
    if (failure_) failure_ = options_.poll();
    if (failure_) attempt = cut();
    return failure_ && !held() ? attempt : base::ok();
  }));
  TRY(failure_);
  return attempt;
}

base::Status Follower::catch_up() {
  TRY(client::retry_transient(source_.loop(), options_.timeout, [this] { return capture_.refresh(); }));
  for (int round = 1;; round++) {
    const auto copied = copy_tables();
    TRY(failure_);
    const auto stored = store_instant();
    TRY(failure_);
    // Lost feeds and new tables show only now.
    if (!stored && must_copy() && round < kCopyRoundsMax) continue;
    TRY(copied);
    TRY(stored);
    return incomplete_;
  }
}

base::Status Follower::tick() {
  TRY(capture_.tick());
  const auto now = source_.loop().refresh_now();
  if (failure_ && now >= poll_at_) {
    poll_at_ = now + kPollEvery;
    failure_ = options_.poll();
  }
  if (failure_ && now >= cut_at_) {
    const auto status = held() ? base::ok() : cut();
    note("instant", held() ? base::ok() : status);
    note("incomplete", incomplete_);
    // A copy in progress gets at least half of the time.
    const auto done = source_.loop().refresh_now();
    cut_at_ = std::max(now + (status ? options_.interval : kPollEvery), done + std::min(done - now, kPollEvery));
  }
  return failure_;
}

base::Status Follower::run() {
  auto& loop = source_.loop();
  for (base::Backoff backoff(kRestartPauseMin, 10 * kRestartPauseMax);;) {
    const auto listed = capture_.refresh();
    if (!listed && !client::is_transient(listed.error())) return base::fail(listed.error());
    auto copied = listed ? copy_tables() : listed;
    TRY(failure_);
    if (!copied && (copied.error().code == Code::denied || copied.error().code == Code::invalid) && tables().empty())
      return copied;
    note("incomplete", incomplete_);
    note("copies", copied);
    if (copied) backoff.reset();
    const auto pause = copied || !listed ? kDiscoverEvery : backoff.next();
    if (tables().size() != stored_.size()) cut_at_ = {};
    for (const auto until = loop.refresh_now() + pause; loop.refresh_now() < until;) {
      TRY(tick());
      const auto maintained = destination_.maintain([this]() -> base::Status {
        TRY(tick());
        return held_since_ && must_copy() ? base::fail(Code::cancelled, "a table has to be copied first") : base::ok();
      });
      TRY(failure_);
      if (maintained || maintained.error().code != Code::cancelled) note("maintenance", maintained);
      loop.run_for(std::clamp<base::Duration>(cut_at_ - loop.refresh_now(), {}, kPollEvery), [] { return false; });
      if (must_copy()) break;
    }
  }
}

// Prints a problem when it begins or changes.
void Follower::note(const std::string& subject, const base::Status& status) {
  if (status) {
    problems_.erase(subject);
  } else if (auto& known = problems_[subject]; known != status.error()) {
    known = status.error();
    source_.report(known.code, "warning: " + known.text + (subject == "incomplete" ? "" : "; retrying"));
  }
  // A missed instant shows in the job's age.
  const auto lasting = std::ranges::find_if(problems_, [](const auto& problem) { return problem.first != "instant"; });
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
