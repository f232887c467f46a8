#include "cmd/respgate/blocking/logic/wait_queue.h"

#include <algorithm>

namespace cantle::respgate {

namespace {
constexpr size_t kWakeWindowMax = 128;
// A waiter that is first in another line would otherwise spin while an older one is stalled.
constexpr unsigned kYieldsMax = 8;
}  // namespace

WaitQueue::Ticket WaitQueue::add(const Versions& seen, const std::string& group) {
  const Ticket ticket = enqueue(seen, group);
  for (const auto line : waiters_.at(ticket).lines) line->second.empty_at = ticket;
  return ticket;
}

WaitQueue::Ticket WaitQueue::add_yielded(const Versions& seen, const std::string& group, const std::string& key,
                                         bool once) {
  const Ticket ticket = enqueue(seen, group);
  auto& waiter = waiters_.at(ticket);
  waiter.yields = 1;
  for (const auto line : waiter.lines) {
    if (once) line->second.once.insert(ticket);
    if (line->first.first == key || seen.at(line->first.first)) signal(*line);
  }
  return ticket;
}

WaitQueue::Ticket WaitQueue::enqueue(const Versions& seen, const std::string& group) {
  const Ticket ticket = ++clock_;
  auto& waiter = waiters_[ticket];
  for (const auto& [key, version] : seen) {
    const auto line = lines_.try_emplace({key, group.empty() ? std::to_string(ticket) : group}, Line{version}).first;
    line->second.waiters.insert(ticket);
    waiter.lines.push_back(line);
  }
  places_ += seen.size();
  return ticket;
}

void WaitQueue::remove(Ticket ticket) {
  const auto& waiter = waiters_.at(ticket);
  for (const auto entry : waiter.lines) {
    auto& line = entry->second;
    line.waiters.erase(ticket);
    line.once.erase(ticket);
    if (line.waiters.empty()) {
      due_.erase(entry->first);
      lines_.erase(entry);
    } else if (line.ready) {
      if (waiter.started != 0) line.window = std::min(line.window + 1, kWakeWindowMax);
      due_.insert(entry->first);
    }
  }
  places_ -= waiter.lines.size();
  owed_.erase(ticket);
  waiters_.erase(ticket);
}

void WaitQueue::found_nothing(Ticket ticket, const Versions& seen) {
  auto& waiter = waiters_.at(ticket);
  for (const auto entry : waiter.lines) {
    auto& [id, line] = *entry;
    line.window = 1;
    line.empty_at = std::max(line.empty_at, waiter.started);
    owed_.insert(line.once.begin(), line.once.lower_bound(waiter.started));
    if (const auto read = seen.find(id.first); read != seen.end()) line.version = read->second;
    if (line.signalled < waiter.started) line.ready = false;
    if (line.ready) due_.insert(id);
  }
  waiter.started = 0;
  waiter.yields = 0;
}

void WaitQueue::yielded(Ticket ticket, const std::string& key) {
  auto& waiter = waiters_.at(ticket);
  for (const auto line : waiter.lines) {
    if (line->first.first == key) signal(*line);
    if (line->second.ready) due_.insert(line->first);
  }
  waiter.started = 0;
  ++waiter.yields;
}

WaitQueue::Turn WaitQueue::turn(Ticket ticket) const {
  return ticket != 0 && waiters_.at(ticket).yields >= kYieldsMax ? Turn() : Turn{this, ticket, clock_};
}

// The executor runs the writers of a key in order, so a run that was submitted earlier needs no protection.
bool WaitQueue::must_yield(const Turn& turn, const std::string& key, const std::string& group) const {
  const auto line = lines_.find({key, group});
  if (line == lines_.end()) return false;
  for (const auto ticket : line->second.waiters) {
    if (ticket == turn.ticket || ticket > line->second.empty_at) break;
    if (const auto started = waiters_.at(ticket).started; started == 0 || started > turn.submitted) return true;
  }
  return false;
}

bool WaitQueue::claim_run(Ticket ticket) {
  auto& waiter = waiters_.at(ticket);
  if (waiter.yields == 0 || std::ranges::none_of(waiter.lines, [](auto line) { return line->second.ready; }))
    return false;
  waiter.yields = kYieldsMax;
  owed_.insert(ticket);
  return true;
}

void WaitQueue::signal(Lines::value_type& line) {
  line.second.signalled = ++clock_;
  line.second.ready = true;
  due_.insert(line.first);
}

void WaitQueue::changed(const std::string& key) {
  for (auto line = lines_.lower_bound({key, ""}); line != lines_.end() && line->first.first == key; ++line)
    signal(*line);
}

void WaitQueue::polled(const std::string& key, const KeyVersion& version) {
  for (auto line = lines_.lower_bound({key, ""}); line != lines_.end() && line->first.first == key; ++line)
    if (std::exchange(line->second.version, version) != version) signal(*line);
}

std::set<WaitQueue::Ticket> WaitQueue::start_runs() {
  auto tickets = std::exchange(owed_, {});
  std::erase_if(tickets, [this](Ticket ticket) { return running(ticket); });
  for (const auto& id : std::exchange(due_, {})) {
    const auto& line = lines_.at(id);
    auto next = line.waiters.begin();
    for (size_t i = 0; line.ready && i < line.window && next != line.waiters.end(); ++i, ++next)
      if (!running(*next)) tickets.insert(*next);
  }
  for (const auto ticket : tickets) waiters_.at(ticket).started = ++clock_;
  return tickets;
}

std::vector<std::pair<std::string, WaitQueue::Ticket>> WaitQueue::keys() const {
  std::vector<std::pair<std::string, Ticket>> all;
  for (const auto& [id, line] : lines_)
    if (all.empty() || all.back().first != id.first) all.emplace_back(id.first, *line.waiters.begin());
  return all;
}

WaitQueue::Ticket WaitQueue::sleeper(const std::string& key) const {
  for (auto line = lines_.lower_bound({key, ""}); line != lines_.end() && line->first.first == key; ++line)
    if (!line->second.ready) return *line->second.waiters.begin();
  return 0;
}

bool WaitQueue::has_seen(const std::string& key, const KeyVersion& version) const {
  for (auto line = lines_.lower_bound({key, ""}); line != lines_.end() && line->first.first == key; ++line)
    if (!line->second.ready && line->second.version != version) return false;
  return true;
}

}  // namespace cantle::respgate
