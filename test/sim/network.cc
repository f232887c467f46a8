#include "test/sim/network.h"

#include <algorithm>
#include <typeinfo>
#include <utility>

#include "lib/common/io/conn.h"
#include "test/sim/rpc.h"

namespace cantle::sim {

using base::Code;

namespace {
constexpr Duration kConnectTimeout = 1s;
constexpr Duration kLocalDelay = 20us;
constexpr Duration kResetDelay = 1ms;  // until the other side's kernel says that a process is gone

std::unexpected<base::Error> link_error(Code code, std::string text) {
  base::Error error(code, std::move(text));
  error.detail = kLinkError;
  return base::fail(std::move(error));
}

std::string host_of(const std::string& address) { return address.substr(0, address.find('/')); }

size_t message_bytes(const std::any& message) {
  if (const auto* rpc = std::any_cast<Rpc>(&message)) return rpc->method.size() + rpc->params.size();
  const auto* result = std::any_cast<std::string>(&message);
  return result != nullptr ? result->size() : 0;
}
}  // namespace

void Network::listen(Process& process, Handler handler) {
  listeners_[process.name()] = {&process, std::move(handler)};
  watch_death(process);
}

void Network::watch_death(Process& process) {
  if (!watched_.insert(process.name()).second) return;
  process.on_death([this, &process] { forget(process); });
}

// The kernel closes a dead process's connections: its peers see a reset, its own calls are nobody's.
void Network::forget(const Process& process) {
  listeners_.erase(process.name());
  std::vector<LinkKey> theirs;
  for (auto& [key, link] : links_)
    if (std::get<0>(key) == process.name() || std::get<1>(key) == process.name()) theirs.push_back(key);
  for (const auto& key : theirs) break_link(links_[key]);
}

Network::Link& Network::link(const LinkKey& key) {
  const auto [it, fresh] = links_.try_emplace(key);
  if (fresh) {
    it->second.forth.from = it->second.back.to = &bandwidth_.port(host_of(std::get<0>(key)));
    it->second.forth.to = it->second.back.from = &bandwidth_.port(host_of(std::get<1>(key)));
  }
  return it->second;
}

Network::Link& Network::open_link(Process& from, const std::string& to) {
  watch_death(from);
  return link({from.name(), to, links_.size() + 1});
}

void Network::close_link(Link& link, const std::string& from, const std::string& to) {
  if (crosses(link, host_of(from), host_of(to)))
    carry(link.forth, link.last_forth, 0, false, [this, &link] { break_link(link); });
}

void Network::set_speed(const std::string& host, const LinkSpeed& speed) {
  scheduler_.note("link_speed", host, speed.mbit, speed.delay.count());
  bandwidth_.port(host).speed = speed;
}

std::string Network::address_of(const std::string& name) {
  auto it = std::find(names_.begin(), names_.end(), name);
  if (it == names_.end()) it = names_.insert(it, name);
  return "127.0.0.1:" + std::to_string(it - names_.begin() + first_port_);
}

bool Network::crosses(Link& link, const std::string& from_host, const std::string& to_host) {
  if (passes(from_host, to_host)) return true;
  if (!link.on_disconnect.empty() && !std::exchange(link.stalled, true))
    scheduler_.after(io::kUserTimeout, [this, &link, generation = link.generation] {
      if (link.generation == generation) break_link(link);
    });
  return false;
}

void Network::break_link(Link& link) {
  link.stalled = false;
  for (const auto& fn : std::exchange(link.on_disconnect, {})) fn();
  ++link.generation;
  link.last_forth = link.last_back = {};
  link.forth.discard();
  link.back.discard();
  auto waiting = std::move(link.waiting);
  link.waiting.clear();
  for (auto& [number, call] : waiting) {
    if (call->ended) continue;
    scheduler_.after(kResetDelay, [this, c = call] {
      finish(c, link_error(Code::outcome_unknown, "connection to " + c->to + " lost"));
    });
  }
}

void Network::call(Process& from, const std::string& to, std::any request, Duration timeout, Reply done, Link* over) {
  if (!from.effect()) return;
  if (taps_.sent) taps_.sent(from.name(), to, request);
  auto c = std::make_shared<Call>();
  c->number = ++calls_;
  c->from = &from;
  c->from_life = from.life();
  c->to = to;
  c->request = std::move(request);
  c->done = std::move(done);
  const bool reachable = cuts_.empty() || (passes(from.host(), host_of(to)) && passes(host_of(to), from.host()));
  if (!reachable && over == nullptr && !links_.contains({from.name(), to, 0})) {
    // A new connection would have to be made first: nothing was sent.
    c->timer = from.after(std::min(timeout, kConnectTimeout),
                          [this, c] { finish(c, link_error(Code::unavailable, "cannot connect to " + c->to)); });
    return;
  }
  auto listener = listeners_.find(to);
  if (listener == listeners_.end()) {
    scheduler_.after(draw_delay(from.host() == host_of(to)),
                     [this, c] { finish(c, link_error(Code::unavailable, "connection to " + c->to + " refused")); });
    return;
  }
  c->target = listener->second.process;
  c->target_life = c->target->life();
  if (over == nullptr) watch_death(from);
  auto& l = over != nullptr ? *over : shared_link(from.name(), to);
  c->link = &l;
  c->link_generation = l.generation;
  if (c->done) l.waiting.emplace(c->number, c);
  if (c->done && timeout != kNoTimeout) {
    c->timer = from.after(
        timeout, [this, c] { finish(c, link_error(Code::outcome_unknown, "no answer from " + c->to + " in time")); });
  }
  transmit(c);
}

void Network::notify(Process& from, const std::string& to, std::any message, Link* over) {
  call(from, to, std::move(message), kConnectTimeout, nullptr, over);
}

Duration Network::draw_delay(bool local) {
  if (local) return kLocalDelay;
  if (faults_.slow > 0 && scheduler_.random().chance(faults_.slow))
    return scheduler_.between(faults_.delay_min, faults_.slow_max);
  return scheduler_.between(faults_.delay_min, faults_.delay_max);
}

void Network::carry(Bandwidth::Flow& flow, Instant& last, size_t bytes, bool reorder, Fn arrive) {
  auto propagate = [this, &flow, &last, reorder, fn = std::move(arrive)]() mutable {
    Instant when = scheduler_.now() + flow.delay() + draw_delay(flow.from == flow.to);
    if (!reorder) when = last = std::max(last, when);
    scheduler_.at(when, std::move(fn));
  };
  if (flow.limited())
    bandwidth_.send(flow, bytes, std::move(propagate));
  else
    propagate();
}

void Network::hold(Selector which) {
  hold_ = std::move(which);
  for (const auto& resume : std::exchange(held_, {})) resume();
}

void Network::transmit(const std::shared_ptr<Call>& c) {
  if (hold_ && hold_(c->request, false)) return held_.push_back([this, c] { transmit(c); });
  ++messages_;
  const bool local = c->from->host() == host_of(c->to);
  auto& random = scheduler_.random();
  const auto hit = [&](double p) { return !local && p > 0 && random.chance(p); };
  const auto* rpc = std::any_cast<Rpc>(&c->request);
  scheduler_.note("send", c->from->name(), c->to, c->number, rpc ? rpc->method.c_str() : c->request.type().name());
  if (hit(faults_.lose) || !crosses(*c->link, c->from->host(), host_of(c->to))) {
    // Into the void. A cut tells nobody: the caller waits for its timeout.
    if (passes(c->from->host(), host_of(c->to))) break_link(*c->link);
    return;
  }
  if (hit(faults_.late)) {
    scheduler_.after(scheduler_.between(1ms, faults_.late_max), [this, c] { deliver(c, true); });
    break_link(*c->link);
    return;
  }
  const bool reorder = hit(faults_.reorder);
  const bool twice = hit(faults_.duplicate) && !(never_double_ && never_double_(c->request));
  carry(c->link->forth, c->link->last_forth, message_bytes(c->request), reorder, [this, c, twice] {
    if (twice) scheduler_.after(scheduler_.between(1ms, faults_.late_max), [this, c] { deliver(c, true); });
    deliver(c, false);
  });
}

void Network::deliver(const std::shared_ptr<Call>& c, bool duplicate) {
  auto it = listeners_.find(c->to);
  if (it == listeners_.end() || it->second.process != c->target || c->target->life() != c->target_life) return;
  if (!duplicate && !crosses(*c->link, c->from->host(), c->target->host())) return;
  c->target->deliver([this, c, duplicate, life = c->target_life] {
    auto at = listeners_.find(c->to);
    if (at == listeners_.end() || c->target->life() != life) return;
    scheduler_.note("recv", c->to, c->number, duplicate);
    if (taps_.delivered) taps_.delivered(c->from->name(), c->to, c->request);
    // Copied: the handler may listen anew or die while it runs.
    const Handler handler = at->second.handler;
    if (duplicate || !c->done) {
      handler(c->from->name(), c->request, [](Answer) {});
    } else {
      handler(c->from->name(), c->request, [this, c](Answer result) { answer(c, std::move(result)); });
    }
  });
}

void Network::answer(const std::shared_ptr<Call>& c, Answer result) {
  if (c->answered) return;
  c->answered = true;
  if (c->target->life() != c->target_life || !c->target->effect()) return;
  if (taps_.answered) taps_.answered(c->from->name(), c->to, c->request, result);
  transmit_answer(c, std::move(result));
}

void Network::transmit_answer(const std::shared_ptr<Call>& c, Answer result) {
  if (hold_ && hold_(c->request, true)) return held_.push_back([this, c, result] { transmit_answer(c, result); });
  ++messages_;
  const bool local = c->from->host() == c->target->host();
  if (c->link->generation != c->link_generation) return;  // the connection it came on is gone
  if (!crosses(*c->link, c->target->host(), c->from->host())) return;
  if (!local && faults_.lose_answer > 0 && scheduler_.random().chance(faults_.lose_answer)) {
    break_link(*c->link);
    return;
  }
  const size_t bytes = result ? message_bytes(*result) : result.error().text.size();
  carry(c->link->back, c->link->last_back, bytes, false, [this, c, r = std::move(result)]() mutable {
    if (c->link->generation != c->link_generation) return;
    if (!crosses(*c->link, c->target->host(), c->from->host())) return;
    finish(c, std::move(r));
  });
}

void Network::finish(const std::shared_ptr<Call>& c, Answer result) {
  if (c->ended) return;
  c->ended = true;
  c->from->cancel(c->timer);
  if (c->link) c->link->waiting.erase(c->number);
  if (!c->done || c->from->life() != c->from_life) return;
  scheduler_.note("done", c->from->name(), c->number, result ? 0 : static_cast<int>(result.error().code));
  c->from->deliver([done = std::move(c->done), r = std::move(result)]() mutable { done(std::move(r)); });
}

void Network::cut(const std::string& a, const std::string& b) {
  scheduler_.note("cut", a, b);
  cuts_.emplace(a, b);
}

void Network::heal() {
  scheduler_.note("heal");
  cuts_.clear();
  for (auto& [key, link] : links_)
    if (link.stalled) break_link(link);
}

bool Network::passes(const std::string& from, const std::string& to) const {
  if (cuts_.empty() || from == to) return true;
  return !cuts_.contains({from, to}) && !cuts_.contains({"*", to}) && !cuts_.contains({from, "*"});
}

}  // namespace cantle::sim
