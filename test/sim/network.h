// Network: requests, answers and notifications between simulated processes, and what goes wrong.
//
// It behaves as MessagePack-RPC over stream sockets does: a connection delivers its messages in order, and loses them
// when it breaks. Each socket of a daemon is a connection. Calls that name none share one per pair of processes.
// Messages are values in a std::any, copied once.
//
// Use
//   net.listen(p, [](const std::string& from, const std::any& request, Network::Reply reply) { ... });
//   net.call(q, "p1/partd", PushWrite{…}, 300ms, [](Result<std::any> r) { ... });
//   net.faults().lose = 0.01;  net.cut("p1", "p2");  net.heal();  net.set_speed("p1", {.mbit = 10});
//
// Invariants
//   * `done` of a call runs exactly once unless the caller dies first: with the answer; or unavailable: it
//     was never sent; or outcome_unknown: sent, and the connection broke or the time ran out.
//   * A handler sees a request at most once, except by `duplicate`, and a late one by `late` (S25).
//   * Nothing is delivered to a later life of a process than the one the connection was made to.
//   * Processes of one host are not cut from each other, and lose nothing.
//
// Threads: one. Ownership: processes must outlive the network's use of them; the network unlistens at death.
#pragma once

#include <any>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <tuple>
#include <unordered_map>
#include <vector>

#include "lib/common/base/result.h"
#include "test/sim/io/bandwidth.h"
#include "test/sim/process.h"

namespace cantle::sim {

// `detail` of an error that comes from the network itself and not from whoever was asked.
constexpr const char* kLinkError = "link";

class Network {
  struct Call;

 public:
  using Answer = base::Result<std::any>;
  // Unless clang evaluates this first, it reports that a constraint of std::expected depends on itself.
  static_assert(std::is_constructible_v<std::any, Answer>);
  using Reply = std::function<void(Answer)>;  // may be kept and called later; calls after the first do nothing
  using Handler = std::function<void(const std::string& from, const std::any& request, Reply reply)>;

  struct Faults {
    Duration delay_min = 50us, delay_max = 500us;
    double slow = 0;  // a message takes up to slow_max
    Duration slow_max = 50ms;
    double lose = 0;         // the connection breaks and this message is lost
    double lose_answer = 0;  // the request is delivered, then the connection breaks
    double late = 0;         // the connection breaks, and the message comes out up to late_max later
    Duration late_max = 3s;
    double duplicate = 0;  // delivered twice, the second up to late_max later
    double reorder = 0;    // overtakes what was sent before it
  };

  // Observers of messages. `from` and `to` are always the caller and the callee.
  struct Taps {
    using Name = const std::string&;
    std::function<void(Name from, Name to, const std::any&request)> sent, delivered;
    std::function<void(Name from, Name to, const std::any& request, const Answer&)> answered;  // as it is sent
  };
  // A connection of one process to one address. Never forgotten: calls point to it.
  struct Link {
    uint64_t generation = 1;  // +1 when it breaks
    Instant last_forth{}, last_back{};
    Bandwidth::Flow forth, back;
    std::map<uint64_t, std::shared_ptr<Call>> waiting;  // sent, not yet ended
    // Called once, when the connection next breaks. If a cut drops a message on a connection that has any, it breaks
    // after the TCP user timeout or at heal().
    std::vector<Fn> on_disconnect;
    bool stalled = false;  // a cut has dropped a message
  };
  static constexpr Duration kNoTimeout = Duration::max();

  explicit Network(Scheduler& scheduler, uint16_t first_port = 1) : scheduler_(scheduler), first_port_(first_port) {}
  Network(const Network&) = delete;

  Faults& faults() { return faults_; }
  Taps& taps() { return taps_; }
  // Messages that are never delivered twice: requests whose sender takes a refusal for the end of it. No transport
  // that we have doubles a request; what is doubled here stands for senders that repeat.
  void never_double(std::function<bool(const std::any&)> which) { never_double_ = std::move(which); }

  // Until the process dies. Replaces an earlier handler of this process.
  void listen(Process& process, Handler handler);
  void call(Process& from, const std::string& to, std::any request, Duration timeout, Reply done, Link* over = nullptr);
  void notify(Process& from, const std::string& to, std::any message, Link* over = nullptr);

  // The TCP address under which daemons know a process, and the reverse.
  std::string address_of(const std::string& name);
  const std::string& name_at(uint16_t port) const { return names_.at(port - first_port_); }

  Link& open_link(Process& from, const std::string& to);
  Link& shared_link(const std::string& from, const std::string& to) { return link({from, to, 0}); }
  void break_link(Link& link);
  // Breaks the link once the caller's messages have arrived.
  void close_link(Link& link, const std::string& from, const std::string& to);

  void set_speed(const std::string& host, const LinkSpeed& speed);

  // From host `a` to host `b` nothing passes any more (one way); "*" is every other host.
  void cut(const std::string& a, const std::string& b);
  void cut_both(const std::string& a, const std::string& b) { cut(a, b), cut(b, a); }
  void heal();
  bool passes(const std::string& from_host, const std::string& to_host) const;

  // Delays the requests and answers for which `which` is true, until a later call of hold() no longer selects them.
  using Selector = std::function<bool(const std::any& request, bool is_answer)>;
  void hold(Selector which);
  size_t held() const { return held_.size(); }

  uint64_t messages() const { return messages_; }

 private:
  struct Listener {
    Process* process;
    Handler handler;
  };
  struct Call {
    uint64_t number = 0;
    Process* from = nullptr;
    uint64_t from_life = 0;
    std::string to;
    Process* target = nullptr;  // who was there when it was sent
    uint64_t target_life = 0;
    std::any request;
    Reply done;  // null for a notification
    EventId timer;
    Link* link = nullptr;  // null: there was none to send on
    uint64_t link_generation = 0;
    bool ended = false;  // `done` was called
    bool answered = false;
  };
  // Names and a number, so that iteration never depends on addresses.
  using LinkKey = std::tuple<std::string, std::string, uint64_t>;

  Link& link(const LinkKey& key);
  bool crosses(Link& link, const std::string& from_host, const std::string& to_host);
  void watch_death(Process& process);
  void forget(const Process& process);
  void transmit(const std::shared_ptr<Call>& call);
  void deliver(const std::shared_ptr<Call>& call, bool duplicate);
  void answer(const std::shared_ptr<Call>& call, Answer result);
  void transmit_answer(const std::shared_ptr<Call>& call, Answer result);
  void finish(const std::shared_ptr<Call>& call, Answer result);
  Duration draw_delay(bool local);
  void carry(Bandwidth::Flow& flow, Instant& last, size_t bytes, bool reorder, Fn arrive);

  Scheduler& scheduler_;
  size_t first_port_;
  Bandwidth bandwidth_{scheduler_};
  Faults faults_;
  Taps taps_;
  std::vector<std::string> names_;  // by port
  std::unordered_map<std::string, Listener> listeners_;
  std::map<LinkKey, Link> links_;
  std::set<std::string> watched_;
  std::set<std::pair<std::string, std::string>> cuts_;
  std::function<bool(const std::any&)> never_double_;
  Selector hold_;
  std::vector<Fn> held_;
  uint64_t messages_ = 0, calls_ = 0;
};

}  // namespace cantle::sim
