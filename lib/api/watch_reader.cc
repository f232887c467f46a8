#include "lib/api/watch_reader.h"

#include "lib/api/convert.h"
#include "lib/client/client.h"

namespace cantle::api {
namespace {

constexpr size_t kEventsPerBatch = 1024;

Event make_event(model::WatchEvent event) {
  const auto removal = event.expired ? Event::Type::expire : Event::Type::remove;
  return {event.type == model::WatchEvent::Type::put ? Event::Type::put : removal,
          make_record({std::move(event.key), std::move(event.point)}, std::move(event.value), event.version,
                      event.expires_ms)};
}

}  // namespace

WatchReader::WatchReader(client::Client& client, std::string table, const WatchOptions& options)
    : watch_(client, std::move(table),
             {.prefix = options.prefix,
              .from = options.from,
              .initial = options.initial,
              .timeout = to_internal(options.timeout)},
             [this] { deliver(false); }),
      timer_(client.loop(), [this] { deliver(true); }) {}

WatchReader::~WatchReader() {
  if (done_) done_(Error{ErrorCode::cancelled, "the watch is closed"});
}

void WatchReader::next(Duration wait, Callback<Changes> done) {
  if (done_) return done(Error{ErrorCode::invalid, "another call is already waiting on this watch"});
  done_ = std::move(done);
  timer_.start(to_internal(wait));
  deliver(false);
}

void WatchReader::deliver(bool even_if_empty) {
  if (!done_) return;
  const bool was_synced = synced_;
  Changes changes;
  while (!error_ && changes.events.size() < kEventsPerBatch) {
    auto next = watch_.next();
    if (!next) error_ = to_public(next.error());
    if (!next || !*next) break;
    if ((*next)->type == model::WatchEvent::Type::synced) synced_ = true;
    if ((*next)->is_change()) changes.events.push_back(make_event(std::move(**next)));
  }
  const bool empty = changes.events.empty() && synced_ == was_synced;
  if (empty && !error_ && !even_if_empty) return;
  timer_.stop();
  const auto done = std::exchange(done_, nullptr);
  if (empty && error_) return done(*error_);
  changes.cursor = watch_.cursor();
  changes.synced = synced_;
  done(std::move(changes));
}

}  // namespace cantle::api
