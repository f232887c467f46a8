#include "cmd/partd/stale/directory_guard.h"

#include <algorithm>
#include <utility>

#include "lib/base/bytes.h"
#include "lib/base/log.h"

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
  if (claimed_) return read();
  clones_.run(own_, [this](const base::Status& alone) { alone ? read() : run_.fail(alone.error()); });
}

// An outdated read is harmless: the write that follows is conditional on the version.
void DirectoryGuard::read() {
  session_.sync(layout_.arrivals(), [](const auto&) {});
  session_.get(path(), nullptr, lifetime_.guard([this](const base::Result<coord::Node>& node) {
    if (run_.failed()) return;
    if (!node && node.error().code != Code::not_found) return end_round(false);
    const auto marker = node ? coord::parse_marker(node->value) : coord::DirMarker{};
    if (!marker)
      return run_.fail({Code::identity, path() + ": " + marker.error().text + "; correct it with zkctl set"});
    marker_ = *marker;
    version_ = node ? std::optional(node->stat.version) : std::nullopt;
    compare();
  }));
}

void DirectoryGuard::compare() {
  if (local_.behind(marker_.generation)) {
    if (!claimed_) return rebuild();
    return run_.fail({Code::conflict,
                      "the data directory is stale: this machine was rolled back, or a copy of the directory has taken "
                      "over; restart the server to rebuild it"});
  }
  if (local_ != marker_.generation) return advance(local_);  // not published yet, or the marker was lost
  if (!claimed_ || covered_ != journal_end()) return advance(successor());
  end_round(true);
}

void DirectoryGuard::rebuild() {
  if (!rebuilder_)
    base::log(Level::error, "stale-directory", {{"generation", local_.count}, {"expected", marker_.generation.count}});
  // Other servers ignore an incarnation that they have seen superseded.
  storage_.raise_incarnation(marker_.incarnation, [this] {
    rebuilder_ = std::make_unique<Rebuilder>(host_.loop(), storage_, session_, layout_, peers_);
    rebuilder_->run(marker_.stale == local_ ? marker_.accepted : std::set<model::ServerId>{},
                    [this](const Rebuilder::Outcome& outcome) {
                      outcome.waiting.empty() ? advance(successor()) : report(outcome);
                    });
  });
}

void DirectoryGuard::report(const Rebuilder::Outcome& outcome) {
  if (std::exchange(waiting_, outcome.waiting) != outcome.waiting)
    base::log(Level::error, "rebuild-waiting", {{"reason", waiting_}, {"see", "zkctl status"}});
  auto next = marker_;
  if (std::exchange(next.stale, local_) != local_) next.accepted.clear();  // the operator accepted another copy
  next.waiting = outcome.waiting;
  next.missing = outcome.missing;
  if (next == marker_) return end_round(false);
  publish(next, [this](bool) { end_round(false); });
}

void DirectoryGuard::advance(coord::Generation next) {
  const auto saved = std::make_shared<base::Status>();
  const auto covers = next == local_ ? std::nullopt : std::optional(journal_end());
  const auto then = lifetime_.guard([this, next, saved, covers] {
    if (!std::exchange(save_failed_, !*saved) && !*saved)
      base::log(Level::warn, "generation-not-saved", {{"error", to_string(saved->error())}});
    if (!*saved) {
      if (claimed_ || local_.behind(marker_.generation)) return end_round(false);
      // A full disk must not prevent a start.
      return publish(marker_for(marker_.generation), [this](bool ok) { end_round(ok); });
    }
    local_ = next;
    publish(marker_for(next), [this, covers](bool ok) {
      if (ok) covered_ = covers;
      end_round(ok);
    });
  });
  storage_.executor().run(
      store::Lane::background,
      [disk = &host_.disk(), next, saved] {
        *saved = disk->write_whole(kGenerationPath, generation_text(next) + generation_text(next));
      },
      then);
}

coord::DirMarker DirectoryGuard::marker_for(coord::Generation generation) const {
  coord::DirMarker next{generation, storage_.identity().incarnation};
  next.version_ms = std::max(marker_.version_ms, newest_version_ms_());
  next.runs = marker_.runs;
  // Recovery found the exact end of the previous run, unless the directory is stale or a failed start wrote to it.
  if (!next.runs.empty() && !claimed_ && !rebuilder_ && marker_.incarnation.next() == next.incarnation)
    next.runs.back().sequence = storage_.recovered_end();
  next.record({run_.id(), journal_end()});
  return next;
}

void DirectoryGuard::publish(const coord::DirMarker& marker, std::function<void(bool)> done) {
  // not_found: the arrival event is gone, so there is nothing to compare with. zkctl fsck reports that.
  const auto written = lifetime_.guard(
      [done = std::move(done)](const auto& result) { done(result || result.error().code == Code::not_found); });
  if (version_) return session_.set(path(), coord::marker_text(marker), *version_, written);
  session_.create(path(), coord::marker_text(marker), coord::CreateMode::persistent, written);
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
