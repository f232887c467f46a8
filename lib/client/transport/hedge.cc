#include "lib/client/transport/hedge.h"

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

namespace cantle::client {

namespace {

class HedgedRequest : public std::enable_shared_from_this<HedgedRequest> {
 public:
  HedgedRequest(coord::Timers& timers, Hedge hedge) : timers_(timers), hedge_(std::move(hedge)) {}

  void ask_next() {
    const auto time_left = hedge_.deadline - timers_.now();
    if (asked_ == hedge_.servers || (asked_ > 0 && time_left.count() <= 0)) {
      if (pending_.empty()) hedge_.exhausted();
      return;
    }
    const size_t server = asked_++;
    pending_.insert(server);
    if (asked_ < hedge_.servers) arm();
    hedge_.ask(server, std::max<base::Duration>(time_left, std::chrono::milliseconds(1)),
               std::bind_front(&HedgedRequest::receive, shared_from_this(), server));
  }

 private:
  void arm() {
    timers_.after(hedge_.delay, [weak = weak_from_this(), asked = asked_] {
      if (const auto self = weak.lock(); self && self->asked_ == asked) self->overdue();
    });
  }

  void overdue() {
    if (pending_.empty()) return;
    if (hedge_.receiving && std::ranges::any_of(pending_, hedge_.receiving)) return arm();
    ask_next();
  }

  void receive(size_t server, const Hedge::Reply& reply) {
    if (pending_.erase(server) == 0) return;
    if (hedge_.settles(server, reply)) return pending_.clear();
    ask_next();
  }

  coord::Timers& timers_;
  const Hedge hedge_;
  size_t asked_ = 0;
  std::set<size_t> pending_;  // empty once the request is over
};

}  // namespace

void run_hedged(coord::Timers& timers, Hedge hedge) {
  std::make_shared<HedgedRequest>(timers, std::move(hedge))->ask_next();
}

io::Task<size_t> ask_hedged(coord::Timers& timers, Hedge hedge) {
  co_return co_await io::await_result<size_t>([&](const auto& done) {
    hedge.settles = [settles = std::move(hedge.settles), done](size_t server, const Hedge::Reply& reply) {
      if (done.wake.pending() && !settles(server, reply)) return false;
      done(server);
      return true;
    };
    hedge.exhausted = [done] { done(base::fail(base::Code::unavailable, "no reply settled the request")); };
    run_hedged(timers, std::move(hedge));
  });
}

}  // namespace cantle::client
