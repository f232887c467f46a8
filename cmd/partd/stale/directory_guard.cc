#include "cmd/partd/stale/directory_guard.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/bytes.h"
#include "lib/common/base/log.h"
#include "lib/control/task/task_session.h"

namespace cantle::partd {

using base::Code;
using base::Level;

namespace {

constexpr std::string_view kGenerationPath = "generation";
constexpr size_t kGenerationBytesMax = 4096;
constexpr unsigned kIdleTicksPerCheck = 5;

std::string generation_text(const coord::Generation& generation) {
  coord::Lines lines;
  lines.add("generation", generation.count).add("nonce", generation.nonce);
  return lines.add("crc", uint64_t{base::crc32c(lines.text())}).text();
}

// The file holds the record twice. Without an intact copy the generation is 0, which is behind every marker.
base::Result<coord::Generation> load_generation(store::Disk& disk) {
  auto text = disk.read_whole(kGenerationPath, kGenerationBytesMax);
  if (!text && text.error().code != Code::not_found) return base::fail(std::move(text).error());
  if (!text) return coord::Generation{};
  for (const auto& half : {text->substr(0, text->size() / 2), text->substr(text->size() / 2)}) {
    const auto lines = coord::Lines::parse(half);
    const coord::Generation found{lines.need_number("generation").value_or(0), lines.need_number("nonce").value_or(0)};
    if (generation_text(found) == half) return found;
  }
  return coord::Generation{};
}

}  // namespace

void DirectoryGuard::claim(coord::Active own, std::function<void()> done) {
  if (claimed_) return done();
  const auto loaded = load_generation(host_.disk());
  if (!loaded) return run_.fail(loaded.error());
  local_ = *loaded;
  own_ = std::move(own);
  on_claimed_ = std::move(done);
  timer_.start(config_.timing.generation, config_.timing.generation);
  check();
}

void DirectoryGuard::close(std::function<void()> done) {
  closing_ = true;
  timer_.stop();
  if (!session_.connected()) return done();
  on_closed_ = std::move(done);
  timer_.start(config_.timing.generation);
  check();
}

void DirectoryGuard::tick() {
  if (on_closed_) return std::exchange(on_closed_, nullptr)();
  if (!claimed_ || covered_ != journal_end() || ++idle_ticks_ % kIdleTicksPerCheck == 0) check();
}

void DirectoryGuard::check() {
  if (busy_ || run_.failed() || !session_.connected() || (!claimed_ && !on_claimed_) || (closing_ && !on_closed_))
    return;
  busy_ = true;
  tasks_.run(compare(), [this](const base::Result<Round>& round) {
    if (!round) return run_.fail(round.error());
    if (round != Round::stopped) end_round(round == Round::current);
  });
}

io::Task<DirectoryGuard::Round> DirectoryGuard::compare() {
  if (!claimed_) CO_TRY(co_await clones_.run(own_));
  // An outdated read is harmless: the write that follows is conditional on the version.
  session_.sync(layout_.arrivals(), [](const auto&) {});
  const auto node = co_await coord::TaskSession(session_).get(path());
  if (run_.failed()) co_return Round::stopped;
  if (!node && node.error().code != Code::not_found) co_return Round::retry;
  const auto marker = node ? coord::parse_marker(node->value) : coord::DirMarker{};
  if (!marker)
    co_return base::fail(Code::identity, path() + ": " + marker.error().text + "; correct it with zkctl set");
  marker_ = *marker;
  version_ = node ? std::optional(node->stat.version) : std::nullopt;

  if (local_.behind(marker_.generation)) {
    if (!claimed_) co_return co_await rebuild();
    co_return base::fail(
        Code::conflict,
        "the data directory is stale: this machine was rolled back, or a copy of the directory has taken "
        "over; restart the server to rebuild it");
  }
  if (local_ != marker_.generation) co_return co_await advance(local_);  // not published yet, or the marker was lost
  if (!claimed_ || covered_ != journal_end()) co_return co_await advance(successor());
  co_return Round::current;
}

io::Task<DirectoryGuard::Round> DirectoryGuard::rebuild() {
  if (!rebuilder_)
    base::log(Level::error, "stale-directory", {{"generation", local_.count}, {"expected", marker_.generation.count}});
  // Other servers ignore an incarnation that they have seen superseded.
  co_await io::wait([&](const auto& done) { storage_.raise_incarnation(marker_.incarnation, done); });
  const auto outcome = co_await io::await_value<Rebuilder::Outcome>([&](auto done) {
    rebuilder_ = std::make_unique<Rebuilder>(host_.loop(), storage_, session_, layout_, peers_);
    rebuilder_->run(marker_.stale == local_ ? marker_.accepted : std::set<model::ServerId>{}, done);
  });
  if (outcome.waiting.empty()) co_return co_await advance(successor());

  if (std::exchange(waiting_, outcome.waiting) != outcome.waiting)
    base::log(Level::error, "rebuild-waiting", {{"reason", waiting_}, {"see", "zkctl status"}});
  auto next = marker_;
  if (std::exchange(next.stale, local_) != local_) next.accepted.clear();  // the operator accepted another copy
  next.waiting = outcome.waiting;
  next.missing = outcome.missing;
  if (next != marker_) CO_TRY(co_await publish(next));
  co_return Round::retry;
}

io::Task<DirectoryGuard::Round> DirectoryGuard::advance(coord::Generation next) {
  const auto covers = next == local_ ? std::nullopt : std::optional(journal_end());
  const auto saved = std::make_shared<base::Status>();  // the write may outlive the task
  const auto save = [disk = &host_.disk(), next, saved] {
    *saved = disk->write_whole(kGenerationPath, generation_text(next) + generation_text(next));
  };
  co_await io::wait([&](const auto& done) { storage_.executor().run(store::Lane::background, save, done); });
  if (!std::exchange(save_failed_, !*saved) && !*saved)
    base::log(Level::warn, "generation-not-saved", {{"error", to_string(saved->error())}});
  if (!*saved) {
    if (claimed_ || local_.behind(marker_.generation)) co_return Round::retry;
    co_return co_await publish(marker_for(marker_.generation));  // a full disk must not prevent a start
  }
  local_ = next;
  const auto round = co_await publish(marker_for(next));
  if (round == Round::current) covered_ = covers;
  co_return round;
}

coord::DirMarker DirectoryGuard::marker_for(coord::Generation generation) const {
  coord::DirMarker next{generation, storage_.identity().incarnation};
  next.version_ms = std::max(marker_.version_ms, newest_version_ms_());
  next.runs = marker_.runs;
  // The first start after a run found its exact end, unless the directory is stale.
  if (!next.runs.empty() && !claimed_ && !rebuilder_)
    next.runs.back().sequence = storage_.recovered_end(marker_.incarnation.next()).value_or(next.runs.back().sequence);
  next.record({run_.id(), journal_end()});
  return next;
}

io::Task<DirectoryGuard::Round> DirectoryGuard::publish(const coord::DirMarker& marker) {
  // not_found: the arrival event is gone, so there is nothing to compare with. zkctl fsck reports that.
  const auto outcome = [](const auto& written) {
    return written || written.error().code == Code::not_found ? Round::current : Round::retry;
  };
  coord::TaskSession session(session_);
  if (version_) co_return outcome(co_await session.set(path(), coord::marker_text(marker), *version_));
  co_return outcome(co_await session.create(path(), coord::marker_text(marker)));
}

void DirectoryGuard::end_round(bool current) {
  busy_ = false;
  if (on_closed_) return current && covered_ != journal_end() ? check() : std::exchange(on_closed_, nullptr)();
  if (!current || run_.failed() || std::exchange(claimed_, true)) return;
  waiting_.clear();
  rebuilder_.reset();
  std::exchange(on_claimed_, nullptr)();
}

}  // namespace cantle::partd
