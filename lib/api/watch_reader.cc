#include "lib/api/watch_reader.h"

#include "lib/api/convert.h"
#include "lib/client/client.h"
#include "lib/common/base/bytes.h"

namespace cantle::api {
namespace {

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
              .timeout = to_internal(options.timeout),
              .tuple_prefix = options.prefix.tuple},
             [this] { deliver(false); }),
      timer_(client.loop(), [this] { deliver(true); }),
      starts_now_(options.from.empty() && !options.initial) {
  if (options.from == WatchCursor::kGivenEmpty)
    error_ = Error{ErrorCode::invalid, "the watch's cursor is empty; to start a new watch, leave the option unset"};
  watch_.start_before_writes();
}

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
  while (!error_ && changes_.events.size() < batch_size_) {
    auto next = watch_.next();
    if (!next) error_ = to_public(next.error());
    if (!next || !*next) break;
    // The caller gets this error before any cursor that is past the change.
    if (watch_.is_encoded(**next)) {
      timer_.stop();
      return std::exchange(done_, nullptr)(to_public(
          base::Error(base::Code::invalid, "key " + base::escape((*next)->key) +
                                               " was set to an encoded Redis string, which only a Redis client can "
                                               "read; call next() again to continue after this change; to read the "
                                               "stored record, use --stored")));
    }
    if ((*next)->type == model::WatchEvent::Type::synced) {
      synced_ = true;
      if (starts_now_) break;  // so that the first cursor is that of the start
    }
    if ((*next)->is_change()) changes_.events.push_back(make_event(std::move(**next)));
  }
  const bool empty = changes_.events.empty() && synced_ == delivered_synced_;
  if (empty && !error_ && !even_if_empty) return;
  timer_.stop();
  const auto done = std::exchange(done_, nullptr);
  if (empty && error_) return done(*error_);
  changes_.cursor = watch_.cursor();
  changes_.synced = delivered_synced_ = synced_;
  done(std::exchange(changes_, {}));
}

}  // namespace cantle::api
