#include "cmd/respgate/sweep/sweeper.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>
#include <vector>

#include "cmd/respgate/sweep/tree_sweep.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"
#include "lib/common/metrics/scrape.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/restore_marker.h"
#include "lib/redis/keys.h"

namespace cantle::respgate {

namespace {

constexpr size_t kTreeSweepsMax = 16;  // at a time
constexpr int kSweepRestFactor = 10;   // a pause lasts at least this many times as long as the listing
constexpr base::Duration kSweepRestMin = std::chrono::seconds(2);  // before an early pass
constexpr base::Duration kSweepLockMax = std::chrono::hours(24);

uint64_t hash_of(const std::string& routing_key) { return model::hash_range({routing_key, ""}).begin; }

}  // namespace

class Sweeper::Pass {
 public:
  Pass(Sweeper& sweeper, std::string_view token, std::optional<gateway::Session::Own> own, bool early)
      : sweeper_(sweeper),
        options_(sweeper.options_),
        session_(sweeper.loop_, sweeper.discovery_, token, own),
        renewal_(sweeper.loop_, [this] { renew_lock(); }) {
    scan_.table = options_.table;
    scan_.begin = kOwnerKeyPrefix;
    scan_.end = kPageKeyPrefix;
    scan_.end.back()++;
    scan_.level = model::Level::linearizable;
    scan_.keys_only = true;
    scan_.limit = static_cast<uint32_t>(std::min<size_t>(options_.listed_max, 1000));
    tasks_.run(run(early), [this](const base::Status& status) { finish(status); });
  }

  base::Duration rest() const { return std::max(options_.interval, kSweepRestFactor * listing_time_); }
  base::Duration least_rest() const {
    return std::max({kSweepRestMin, kSweepRestFactor * listing_time_, sweeper_.loop_.now() - began_});
  }

 private:
  io::Task<> run(bool early) {
    CO_TRY_ASSIGN(const auto map, co_await io::await_result<client::MapPtr>([this](const auto& done) {
                    session_.client().with_map(options_.table, {}, done);
                  }));
    if (model::redis_format(map->options) != model::RedisFormat::paged ||
        map->options.contains(model::kRestoringOption))
      co_return base::ok();
    mapping_ = &model::key_mapping(*map);
    bool search = early;
    if (!early) {
      CO_TRY_ASSIGN(search, co_await take_lock());
    }
    plan(search);
    if (ranges_.empty()) co_return base::ok();
    while (!ranges_.empty()) {
      CO_TRY(co_await list());
      std::vector<io::Task<>> workers;
      while (workers.size() < kTreeSweepsMax) workers.push_back(sweep_trees());
      std::ignore = co_await io::when_all(std::move(workers));
    }
    if (status_) sweeper_.counts_.passes++;
    co_return status_;
  }

  // The lock expires shortly before this gateway's next pass.
  uint64_t lock_ms() const { return 1 + static_cast<uint64_t>(base::to_ms(std::min(rest(), kSweepLockMax))) * 9 / 10; }

  // False: another gateway has it.
  io::Task<bool> take_lock() {
    model::Expect unlocked;
    unlocked.absent = true;
    const auto reply = co_await io::await_result<model::WriteReply>([&](const auto& done) {
      session_.client().cas(options_.table, lock_key_, unlocked, std::string(),
                            {.timeout = options_.timeout, .ttl_ms = lock_ms()}, done);
    });
    if (!reply && reply.error().code == base::Code::condition_failed) {
      sweeper_.searched_until_ = sweeper_.loop_.wall_ms() - static_cast<uint64_t>(base::to_ms(options_.interval));
      co_return false;
    }
    // A full table or server takes no lock, but needs the sweep most.
    if (!reply && (reply.error().code != base::Code::read_only || reply.error().detail == model::kStandbyDetail))
      co_return base::fail(reply.error());
    if (reply) renewal_.start(options_.interval / 2);
    co_return true;
  }

  void renew_lock() {
    session_.client().put(options_.table, lock_key_, "", {.timeout = options_.timeout, .ttl_ms = lock_ms()},
                          [this](const base::Result<model::WriteReply>&) { renewal_.start(options_.interval / 2); });
  }

  void plan(bool search) {
    if (options_.full_interval.count() > 0) {
      ranges_ = sweeper_.list_.take(sweeper_.loop_.now());
      const auto now = sweeper_.loop_.wall_ms();
      if (search) ranges_.add_search(std::exchange(sweeper_.searched_until_, now), now, options_.full_interval);
    } else if (search) {
      ranges_.add({});
    }
  }

  io::Task<> list() {
    for (size_t listed = 0; listed < options_.listed_max && !ranges_.empty();) {
      const auto began = sweeper_.loop_.now();
      model::ScanCursor start;
      base::put_u32_be(start.bound, static_cast<uint32_t>(ranges_.all().begin()->first));
      if (auto last = model::decode_cursor(scan_.cursor); !last || last->bound < start.bound)
        scan_.cursor = model::encode_cursor(start);
      const auto page = co_await io::await_result<model::ScanReply>(
          [this](const auto& done) { session_.client().scan(scan_, options_.timeout, done); });
      if (!page) {
        postpone_rest();
        co_return base::fail(page.error());
      }
      listing_time_ += sweeper_.loop_.now() - began;
      for (const auto& record : page->records) {
        if (!ranges_.contains(hash_of(mapping_->boundary(record.key)))) continue;
        if (const auto key = parse_page_key(record.key)) waiting_[key->tree].list(key->page, key->part);
        if (const auto tree = parse_owner_key(record.key)) waiting_.try_emplace(*tree);
      }
      scan_.cursor = page->cursor;
      const auto next = model::decode_cursor(scan_.cursor);
      ranges_.erase_below(next ? hash_of(next->bound) : model::kHashValues);
      listed += page->records.size();
    }
    co_return base::ok();
  }

  // One damaged, busy or unavailable tree must not keep the others from being swept.
  io::Task<> sweep_trees() {
    const SweepTarget target{session_.client(), options_.table, options_.timeout, sweeper_.counts_.deleted};
    while (!waiting_.empty()) {
      auto next = waiting_.extract(waiting_.begin());
      const auto tree = next.key();
      const auto status = co_await sweep_tree(target, tree, std::move(next.mapped()));
      if (status) continue;
      if (status_ || status.error().code == base::Code::corrupt) status_ = status;
      if (status.error().code != base::Code::corrupt) sweeper_.note(garbage_of(*mapping_, tree));
      if (status.error().code == base::Code::denied || status.error().code == base::Code::cancelled ||
          status.error().detail == model::kStandbyDetail)
        postpone_rest();
    }
    co_return base::ok();
  }

  void postpone_rest() {
    for (const auto& [tree, marks] : std::exchange(waiting_, {})) sweeper_.note(garbage_of(*mapping_, tree));
    for (const auto& [begin, end] : ranges_.all()) sweeper_.note({{begin, end}});
    ranges_ = {};
  }

  // The delay lets the last release of a reservation leave before the session is closed.
  void finish(const base::Status& status) {
    session_.client().after(std::chrono::milliseconds(20), [&sweeper = sweeper_, status] {
      sweeper.loop_.defer(sweeper.lifetime_.guard([&sweeper, status] { sweeper.end_pass(status); }));
    });
  }

  Sweeper& sweeper_;
  const SweepOptions& options_;
  const std::string lock_key_ = internal_key("sweeper");
  const base::Instant began_ = sweeper_.loop_.now();
  gateway::Session session_;
  io::Timer renewal_;
  model::ScanRequest scan_;
  const model::KeyMapping* mapping_ = nullptr;
  HashRanges ranges_;  // not yet listed
  base::Duration listing_time_{};
  std::map<TreeId, PageMarks> waiting_;
  base::Status status_ = base::ok();
  io::Tasks tasks_;
};

Sweeper::Sweeper(io::Loop& loop, gateway::Discovery discovery, SweepOptions options)
    : loop_(loop),
      discovery_(std::move(discovery)),
      options_(std::move(options)),
      regular_at_(loop.now() + options_.interval),
      searched_until_(loop.wall_ms()),
      timer_(loop, [this] { start_pass(); }) {
  schedule();
}

Sweeper::~Sweeper() = default;

void Sweeper::note(const Garbage& garbage) {
  if (options_.full_interval.count() > 0) list_.add(garbage, loop_.now());
}

void Sweeper::hurry() {
  if (!std::exchange(hurried_, true) && !pass_) schedule();
}

void Sweeper::schedule() {
  const auto at = hurried_ ? std::min(early_at_, regular_at_) : regular_at_;
  if (options_.interval.count() > 0) timer_.start(std::max(at, loop_.now()) - loop_.now());
}

void Sweeper::start_pass() {
  early_pass_ = std::exchange(hurried_, false);
  if (!token_) return timer_.start(options_.interval);
  pass_ = borrows_token_ ? std::make_unique<Pass>(*this, *token_, std::nullopt, early_pass_)
                         : std::make_unique<Pass>(*this, *options_.own_token, gateway::Session::Own(), early_pass_);
}

void Sweeper::end_pass(const base::Status& status) {
  if (!status && status.error().code == base::Code::denied && !std::exchange(borrows_token_, true)) {
    pass_.reset();
    hurried_ = hurried_ || early_pass_;
    return start_pass();
  }
  regular_at_ = loop_.now() + pass_->rest();
  early_at_ = loop_.now() + pass_->least_rest();
  pass_.reset();
  schedule();
  if (status || status.error().detail == model::kStandbyDetail) return;
  if (status.error().code == base::Code::cancelled)
    return base::log(base::Level::info, "sweep-paused", {{"table", options_.table}, {"reason", status.error().text}});
  if (status.error().code == base::Code::denied) token_.reset();
  counts_.errors++;
  base::log(base::Level::warn, "sweep-failed", {{"table", options_.table}, {"error", status.error().text}});
}

void Sweeper::collect(metrics::Scrape& scrape) const {
  scrape.add("cantle_redis_sweeps_total", counts_.passes);
  scrape.add("cantle_redis_sweep_errors_total", counts_.errors);
  scrape.add("cantle_redis_swept_pages_total", counts_.deleted);
}

}  // namespace cantle::respgate
