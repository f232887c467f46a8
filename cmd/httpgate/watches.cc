#include "cmd/httpgate/watches.h"

#include "cmd/httpgate/json_lines.h"
#include "lib/client/watch/watch.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/model/space/box.h"

namespace cantle::httpgate {

namespace {

constexpr size_t kChunkBytes = size_t{64} << 10;
constexpr base::Duration kHeartbeat = std::chrono::seconds(10);  // keeps proxies from closing an idle stream

base::Result<model::WatchOptions> watch_options(const Call& call) {
  const auto& c = call.command;
  model::WatchOptions options{.prefix = c.prefix, .from = c.from, .initial = c.initial, .tuple_prefix = c.tuple_prefix};
  if (c.timeout.count() > 0) options.timeout = c.timeout;
  if (!c.box.empty()) {
    TRY_ASSIGN(auto box, model::Box::parse(call.dimensions(), c.box));
    options.box = std::make_shared<const model::Box>(std::move(box));
  }
  return options;
}

}  // namespace

// The response starts with the first event, so that a bad cursor or a missing role becomes an HTTP status.
class Watches::Stream {
 public:
  Stream(CallPtr call, const model::WatchOptions& options)
      : call_(std::move(call)),
        watch_(call_->client(), call_->command.table, options, [this] { schedule(); }),
        heartbeat_(call_->client().loop(), [this] {
          progress_due_ = true;
          schedule();
        }) {
    heartbeat_.start(kHeartbeat, kHeartbeat);
  }

  const base::Lifetime& lifetime() const { return lifetime_; }

  void schedule() {
    call_->exchange().when_writable([this] { pump(); });
  }

  void stop(const base::Error& why) {
    if (call_->exchange().closed()) return;
    send_progress();
    call_->fail(why);
  }

 private:
  void pump() {
    std::string lines;
    const auto status = collect(lines);
    if (!lines.empty()) call_->stream(lines);
    if (!status) return stop(status.error());
    if (std::exchange(progress_due_, false)) send_progress();
    if (lines.size() >= kChunkBytes) schedule();
  }

  base::Status collect(std::string& lines) {
    while (lines.size() < kChunkBytes) {
      TRY_ASSIGN(const auto event, watch_.next());
      if (!event) break;
      if (!event->is_change())
        lines += cursor_line(event->type, watch_.cursor());
      else
        lines += change_line(*event, watch_.is_encoded(*event));
    }
    return base::ok();
  }

  void send_progress() {
    if (call_->exchange().streaming()) call_->stream(cursor_line(model::WatchEvent::Type::progress, watch_.cursor()));
  }

  CallPtr call_;
  client::Watch watch_;
  io::Timer heartbeat_;
  bool progress_due_ = false;
  base::Lifetime lifetime_;
};

base::Status Watches::start(const CallPtr& call) {
  TRY_ASSIGN(const auto options, watch_options(*call));
  const auto stream = streams_.insert(streams_.end(), std::make_shared<Stream>(call, options));
  call->exchange().on_closed((*stream)->lifetime().guard([this, stream] { streams_.erase(stream); }));
  (*stream)->schedule();
  return base::ok();
}

void Watches::stop_all(const base::Error& why) {
  for (const auto& stream : streams_) stream->stop(why);
}

}  // namespace cantle::httpgate
