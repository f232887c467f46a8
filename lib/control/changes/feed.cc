#include "lib/control/changes/feed.h"

#include <utility>

#include "lib/common/model/key_mapping.h"
#include "lib/common/model/space/point.h"
#include "lib/common/model/timeline.h"
#include "lib/control/changes/logic/positions.h"
#include "lib/control/copy/redis_table.h"
#include "lib/redis/keys.h"

namespace cantle::backup {

// A watch polls again only when its reply has been consumed. Waiting makes the polls few and large.
constexpr base::Duration kCollectEvery = std::chrono::milliseconds(50), kSlowCollectEvery = std::chrono::seconds(5);
constexpr size_t kBacklogBytes = size_t{256} << 10, kEventBytes = 128;

Feed::Feed(client::Client& client, client::MapPtr map, const std::string& cursor, std::string scratch_directory,
           std::function<void()> collected)
    : client_(client),
      map_(std::move(map)),
      directory_(std::move(scratch_directory)),
      collected_(std::move(collected)),
      begin_cursor_(cursor),
      omits_messages_(client::has_redis_pages(*map_)) {
  open(cursor);
}

void Feed::open(const std::string& cursor) {
  watch_ = std::make_unique<client::Watch>(
      client_, map_->name, model::WatchOptions{.from = cursor, .await_transactions = false}, [this] { on_ready(); });
}

void Feed::on_ready() {
  if (backlog_ || !caught_up_) return collect();
  if (!timer_.active()) timer_.start(slow_ ? kSlowCollectEvery : kCollectEvery);
}

void Feed::collect() {
  if (paused_ || dropped_) return;
  size_t bytes = 0;
  while (status_) {
    const auto next = watch_->next();
    if (!next && next.error().code == base::Code::unavailable) return open(watch_->cursor());
    if (!next) status_ = base::fail(next.error());
    if (!next || !*next) break;
    const auto& event = **next;
    caught_up_ = caught_up_ || event.type == model::WatchEvent::Type::synced;
    confirmed_ = confirmed_ || caught_up_;
    if (!event.is_change()) continue;
    bytes += kEventBytes + event.key.size() + event.value.size();
    status_ = add(event);
  }
  backlog_ = bytes >= kBacklogBytes;
  received_bytes_ += bytes;
  check_end();
  if (slow_ && caught_up_) watch_->resync();  // makes the servers answer the next poll at once
  if (bytes != 0) collected_();
}

base::Status Feed::add(const model::WatchEvent& event) {
  TRY_ASSIGN(const auto user_key, model::join_point_key(model::dimensions(map_->keyspace), event.point, event.key));
  const auto key = model::key_mapping(*map_).routing_key(user_key);
  Record record{key, std::nullopt, 0, ordered() ? model::Version{} : event.version};
  if (event.type == model::WatchEvent::Type::put) {
    if (omits_messages_ && respgate::is_message_key(user_key)) return base::ok();
    record.value = event.value;
    record.expires_ms = event.expires_ms;
  }
  const bool later = complete_ || (end_ && !proto::marks::includes(*end_, key, event.version));
  return (later ? later_ : changes_).add(record);
}

void Feed::check_end() {
  if (!end_ || complete_ || !status_) return;
  const auto position = proto::watch::parse_cursor(watch_->cursor());
  complete_ = confirmed_ && position && proto::marks::has_reached(*position, *end_);
  // A long poll would not return for log records that change no key.
  if (!complete_ && caught_up_) catch_up();
}

void Feed::spill() {
  if (status_) status_ = changes_.spill();
  if (status_) status_ = later_.spill();
}

void Feed::drop() {
  dropped_ = true;
  complete_ = end_.has_value();
  status_ = base::ok();
  take_part();
}

void Feed::omit_messages() {
  if (std::exchange(omits_messages_, true) || dropped_) return;
  for (int slot = 0; slot <= UINT8_MAX && status_; slot++) {
    const auto key = model::key_mapping(*map_).routing_key(respgate::message_key(static_cast<uint8_t>(slot)));
    status_ = changes_.add({key, std::nullopt});
  }
}

void Feed::pause(bool paused) {
  paused_ = paused;
  collect();
}

void Feed::catch_up() {
  caught_up_ = false;
  watch_->resync();
  timer_.start({});
}

void Feed::end_at(const model::Mark& mark) {
  for (const auto& text : {begin_cursor_, watch_->cursor()})
    if (const auto position = proto::watch::parse_cursor(text); position && proto::watch::diverged(*position, mark))
      status_ = base::fail(model::timeline_change("table " + map_->name + " is on a new timeline"));
  end_ = proto::marks::cursor_at(mark, map_->table);
  end_cursor_ = proto::watch::format_cursor(*end_);
  if (dropped_) complete_ = true;
}

void Feed::cancel_end() {
  end_.reset();
  complete_ = false;
  if (status_) status_ = later_.for_each(std::bind_front(&ChangeSet::add, &changes_));
  later_ = ChangeSet(directory_);
}

void Feed::end_now() {
  end_cursor_ = watch_->cursor();
  complete_ = true;
}

Feed::Batch Feed::take() {
  end_.reset();
  complete_ = false;
  begin_cursor_ = end_cursor_;
  return {std::exchange(changes_, std::exchange(later_, ChangeSet(directory_))), std::move(end_cursor_)};
}

ChangeSet Feed::take_part() {
  later_ = ChangeSet(directory_);
  return std::exchange(changes_, ChangeSet(directory_));
}

}  // namespace cantle::backup
