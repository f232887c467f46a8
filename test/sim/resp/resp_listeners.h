// RespListeners: writers, subscribers of keyspace events and clients with tracking, on any gateway.
//
// Each numbered key is written once, so a later write cannot hide a missed event or invalidation.
//   * A subscriber hears of every acknowledged write that began after its confirmation, in order, until it is
//     disconnected. If it stays connected, it also hears of the expiry.
//   * A tracking client reads keys around the time of their writes. Unless it is disconnected, it ends up with no
//     written key cached as absent.
//   * Other keys are written with a TTL, and later again. A subscriber hears of an expiry in between once, before the
//     second write, and after the first.
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <set>

#include "test/sim/resp/resp_gateway.h"

namespace cantle::sim {

class RespListeners {
 public:
  RespListeners(QuorumWorld& world, base::Random& random, std::deque<RespGateway>& gateways, Duration patience)
      : world_(world), random_(random), gateways_(gateways), patience_(patience) {}

  void start() {
    for (size_t writer = 0; writer < kWriters; ++writer) plan_write();
    plan_listener();
    plan_rewrite();
  }

  // What a connected listener still lacks; empty if nothing.
  std::string missing() const {
    for (const auto& listener : listeners_)
      for (size_t key = 0; key < writes_.size() && listener.connected(); ++key) {
        if (writes_[key].acknowledged == 0) continue;
        const auto name = "key " + std::to_string(key);
        if (listener.cached_absent.contains(key)) return name + " is not invalidated";
        if (!listener.follows(writes_[key])) continue;
        if (!listener.heard_set.contains(key)) return name + " has no event";
        if (expires(key) && !listener.heard_expired.contains(key)) return name + " has no expiry event";
      }
    for (const auto& listener : listeners_)
      for (size_t key = 0; key < rewrites_.size() && listener.connected(); ++key)
        if (rewrites_[key].expired && listener.follows(rewrites_[key].first) && listener.heard_of(key) != "ies")
          return "rewritten key " + std::to_string(key) + " has the events '" + listener.heard_of(key) + "'";
    return "";
  }

  size_t rewritten_after_expiry() const {
    return static_cast<size_t>(std::ranges::count_if(rewrites_, &Rewrite::expired));
  }
  size_t events() const { return events_; }
  size_t invalidations() const { return invalidations_; }

 private:
  static constexpr size_t kWriters = 3, kListenersMax = 24;
  static constexpr size_t kKeysMax = 400,
                          kRewritesMax = 150;  // the final comparison of replicas is limited to 1,000 rows
  using Words = std::vector<std::string>;

  // Times are steps of `clock_`; 0 means never.
  struct Write {
    uint64_t sent = 0, acknowledged = 0;
  };
  struct Rewrite {
    Write first{};
    std::vector<int64_t> clock_steps{};
    bool expired = false;  // the second write was acknowledged, and the key had certainly expired
  };
  struct Listener {
    RespGateway* gateway = nullptr;
    std::weak_ptr<RespSocket> socket{};
    uint64_t subscribed = 0;
    bool tracks = false;
    std::deque<std::optional<size_t>> asked{};  // the key of each unanswered command
    std::set<size_t> heard_set{}, heard_expired{}, cached_absent{};
    std::map<size_t, std::string> rewrite_events{};  // the initials of incrby, expired and set

    std::string heard_of(size_t key) const { return rewrite_events.contains(key) ? rewrite_events.at(key) : ""; }
    bool connected() const { return gateway->process.alive() && !socket.expired(); }
    bool follows(const Write& write) const { return subscribed != 0 && write.sent > subscribed; }
  };

  static bool expires(size_t key) { return key % 4 == 3; }
  RespGateway& any_gateway() { return gateways_[random_.below(gateways_.size())]; }
  void later(Duration most, const std::function<void()>& action) {
    world_.scheduler.after(world_.scheduler.between(1ms, most), [this, action] {
      if (world_.striking()) action();
    });
  }

  void plan_write() {
    later(40ms, [this] {
      const size_t key = writes_.size();
      if (key == kKeysMax) return;
      writes_.push_back({++clock_});
      Words set{"SET", std::to_string(key), "v"};
      if (expires(key)) set.insert(set.end(), {"PX", "100"});
      for (auto& listener : listeners_)
        if (!expires(key)) plan_read(listener, key);
      any_gateway().send({set}, patience_, [this, key](const RedisReplies& replies) {
        if (replies && replies->starts_with("+OK")) writes_[key].acknowledged = ++clock_;
        plan_write();
      });
    });
  }

  void plan_rewrite() {
    later(60ms, [this] {
      const size_t key = rewrites_.size();
      if (key == kRewritesMax) return;
      rewrites_.push_back({{++clock_}, clock_steps()});
      const auto name = 'r' + std::to_string(key), ttl = std::to_string(1 + random_.below(20));
      any_gateway().send({{"MULTI"}, {"INCR", name}, {"PEXPIRE", name, ttl}, {"EXEC"}}, patience_,
                         [this, key](const RedisReplies& replies) {
                           if (replies && replies->find("*2\r\n:1\r\n:1") != std::string::npos) write_again(key);
                         });
      plan_rewrite();
    });
  }

  // How far the hosts' clocks are apart, through drift and steps.
  Duration clock_spread() const {
    std::vector<base::WallMs> times;
    for (const auto& host : world_.hosts) times.push_back(host->process.wall_ms());
    return std::chrono::milliseconds(std::ranges::max(times) - std::ranges::min(times));
  }
  std::vector<int64_t> clock_steps() const {
    std::vector<int64_t> steps;
    for (const auto& host : world_.hosts) steps.push_back(host->clock->wall_offset_ms);
    return steps;
  }

  // Only SET NX shows whether the key has expired. A plain SET waits until it has by every host's clock, which is
  // certain unless a clock is stepped meanwhile.
  void write_again(size_t key) {
    const bool blind = random_.chance(0.3);
    world_.scheduler.after(blind ? clock_spread() + 50ms : world_.scheduler.between(1ms, 60ms), [this, key, blind] {
      if (!world_.striking()) return;
      Words set{"SET", 'r' + std::to_string(key), "v"};
      if (!blind) set.emplace_back("NX");
      any_gateway().send({set}, patience_, [this, key, blind](const RedisReplies& replies) {
        const bool certain = !blind || rewrites_[key].clock_steps == clock_steps();
        rewrites_[key].expired = certain && replies && replies->starts_with("+OK");
      });
    });
  }

  void hear_rewrite(Listener& listener, char event, size_t key) {
    auto& heard = listener.rewrite_events[key];
    const bool overtakes = event == 'e' && heard.empty() && listener.follows(rewrites_[key].first);
    if (heard.contains(event) || heard.contains('s') || overtakes)
      world_.violation("rewritten key " + std::to_string(key) + " has the events '" + heard + event + "'");
    heard += event;
  }

  void plan_listener() {
    later(300ms, [this] {
      auto& gateway = any_gateway();
      if (listeners_.size() < kListenersMax && gateway.process.alive())
        gateway.process.after(50us, [this, &gateway] { connect(listeners_.emplace_back(Listener{&gateway})); });
      plan_listener();
    });
  }

  void connect(Listener& listener) {
    const auto socket = listener.gateway->connect([this, &listener](RespSocket&, std::string& unread) {
      std::string_view rest = unread;
      for (Words words; parse(rest, words); words.clear()) {
        unread.erase(0, unread.size() - rest.size());
        rest = unread;
        receive(listener, words);
      }
    });
    listener.socket = socket;
    if (random_.chance(0.5)) return socket->request({{"PSUBSCRIBE", "__keyevent@0__:*"}});
    listener.asked.resize(2);
    socket->request({{"HELLO", "3"}, {"CLIENT", "TRACKING", "ON"}});
    listener.tracks = true;
  }

  // A read of several partitions is slow enough for the watch to overtake its reply.
  void plan_read(Listener& listener, size_t key) {
    if (!listener.tracks || !listener.connected()) return;
    listener.gateway->process.after(world_.scheduler.between(10us, 3ms), [&listener, key] {
      const auto socket = listener.socket.lock();
      if (!socket) return;
      listener.asked.emplace_back(key);
      socket->request({{"MGET", std::to_string(key), "9001", "9002", "9003"}});
    });
  }

  // Takes one reply, and flattens it to its strings. Any other element becomes its type character.
  static bool parse(std::string_view& bytes, Words& words) {
    const size_t end = bytes.find("\r\n");
    if (end == std::string_view::npos) return false;
    const std::string line(bytes.substr(0, end));
    bytes.remove_prefix(end + 2);
    const long count = std::strtol(line.c_str() + 1, nullptr, 10);
    if (line[0] == '$' && count >= 0) {
      if (std::ssize(bytes) < count + 2) return false;
      words.emplace_back(bytes.substr(0, count));
      bytes.remove_prefix(count + 2);
      return true;
    }
    words.push_back(line.substr(0, 1));
    const long elements = line[0] == '%' ? 2 * count : line[0] == '*' || line[0] == '>' ? count : 0;
    for (long i = 0; i < elements; ++i)
      if (!parse(bytes, words)) return false;
    return true;
  }

  void receive(Listener& listener, const Words& words) {
    if (words[0] == ">") {
      invalidations_ += listener.cached_absent.erase(std::stoul(words.back()));
    } else if (!listener.asked.empty()) {
      const auto key = listener.asked.front();
      listener.asked.pop_front();
      if (key && words[0] == "*" && words[1] == "_") listener.cached_absent.insert(*key);
    } else if (words[0] == "*" && words[1] == "psubscribe") {
      listener.subscribed = ++clock_;
    } else if (words[0] == "*" && words[4].starts_with('r')) {
      hear_rewrite(listener, words[3][words[3].find(':') + 1], std::stoul(words[4].substr(1)));
    } else if (words[0] == "*") {
      hear(listener, words[3].ends_with("expired"), std::stoul(words[4]));
    }
  }

  void hear(Listener& listener, bool expired, size_t key) {
    ++events_;
    if (!(expired ? listener.heard_expired : listener.heard_set).insert(key).second)
      world_.violation("a subscriber got an event of key " + std::to_string(key) + " twice");
    for (size_t other = 0; other < key && !expired; ++other)
      if (const auto& write = writes_[other]; listener.follows(write) && write.acknowledged != 0 &&
                                              write.acknowledged < writes_[key].sent &&
                                              !listener.heard_set.contains(other))
        world_.violation("a subscriber missed the event of key " + std::to_string(other));
  }

  QuorumWorld& world_;
  base::Random& random_;
  std::deque<RespGateway>& gateways_;
  const Duration patience_;
  std::vector<Write> writes_;
  std::vector<Rewrite> rewrites_;
  std::deque<Listener> listeners_;
  uint64_t clock_ = 0;
  size_t events_ = 0, invalidations_ = 0;
};

}  // namespace cantle::sim
