#include "cmd/partc/bulk/sweep_pause.h"

#include <algorithm>
#include <utility>

#include "lib/client/await.h"
#include "lib/common/model/map/redis_format.h"

namespace cantle::partc {

namespace {

constexpr uint64_t kSweepPauseMs = 3'600'000;
constexpr std::chrono::minutes kSweepPauseRenewal{5};
constexpr std::chrono::minutes kSweepPauseSlack{1};  // a request ends at its own deadline

}  // namespace

SweepPause::SweepPause(client::Client& client, const client::LoadOptions& options, client::Loader& loader)
    : client_(client), options_(options), loader_(loader), renewal_(client.loop(), [this] {
        renew(lifetime_.guard([this](const base::Status& status) { keep(status); }));
      }) {}

void SweepPause::add(client::InputFeed::Portion&& portion) {
  const auto map = client_.map_in_hand(options_.table);
  if (map && model::redis_format(map->options) != model::RedisFormat::paged) return loader_.add(std::move(portion));
  // The source's own pause would shorten this one.
  std::erase_if(portion.entries, [](const client::Entry& entry) { return entry.key == model::kRedisLoadingKey; });
  if (started_ || std::ranges::none_of(portion.entries, model::is_redis_tree_key, &client::Entry::key))
    return loader_.add(std::move(portion));
  waiting_ = std::move(portion);
  create([this](const base::Status& status) {
    if (status) loader_.add(std::exchange(waiting_, {}));
  });
}

void SweepPause::create(const client::Done<base::Nothing>& done) {
  started_ = true;
  client_.put(options_.table, std::string(model::kRedisLoadingKey), "",
              {.timeout = options_.timeout, .ttl_ms = kSweepPauseMs},
              lifetime_.guard([this, done](const base::Result<model::WriteReply>& reply) {
                const base::Status status = reply ? base::ok() : base::fail(reply.error());
                keep(status);
                done(status);
              }));
}

base::Status SweepPause::start() {
  if (started_) return base::ok();
  return client::await<base::Nothing>(client_.loop(), options_.timeout + kSweepPauseSlack,
                                      [this](const auto& done) { create(done); });
}

base::Status SweepPause::confirm() {
  if (!started_) return base::ok();
  const auto limit = options_.timeout + kSweepPauseSlack;
  return client::await<base::Nothing>(client_.loop(), limit, [this](const auto& done) { renew(done); });
}

void SweepPause::renew(const client::Done<base::Nothing>& done) {
  const auto touched = [done](const base::Result<model::WriteReply>& reply) {
    if (reply) return done(base::ok());
    if (reply.error().code != base::Code::condition_failed) return done(base::fail(reply.error()));
    done(base::fail(base::Code::conflict,
                    "the record that pauses respgate's sweeper has expired or was deleted, so loaded pages may be "
                    "missing; run the load again"));
  };
  client_.touch(options_.table, std::string(model::kRedisLoadingKey), {},
                {.timeout = options_.timeout, .ttl_ms = kSweepPauseMs}, touched);
}

void SweepPause::keep(const base::Status& status) {
  if (!status) return loader_.stop(status.error());
  renewal_.start(kSweepPauseRenewal);
}

}  // namespace cantle::partc
