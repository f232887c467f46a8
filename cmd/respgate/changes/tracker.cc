#include "cmd/respgate/changes/tracker.h"

#include "cmd/respgate/server/caller.h"

namespace cantle::respgate {

namespace {

bool flushes_keys(const Unit& unit) {
  return unit.wrote && std::ranges::any_of(unit.steps, [](const Step& step) {
           return step.command->has(Command::keyspace) && step.command->has(Command::write);
         });
}

// A plain request does not list its key.
std::vector<KeyAccess> accesses_of(const Unit& unit) {
  if (!unit.plain) return unit.accesses;
  const auto& step = unit.steps[0];
  return {{stored_key(step.db, step.args[1]), step.args[1], step.command->has(Command::write)}};
}

}  // namespace

bool Tracking::broadcasts(const std::string& key) const {
  const auto after = prefixes.upper_bound(key);
  return broadcast && after != prefixes.begin() && key.starts_with(*std::prev(after));
}

void Tracker::join(const Caller& caller, const client::Done<base::Nothing>& done) {
  if (!caller.tracking || find(caller.id) == nullptr) return done(base::ok());
  if (caller.tracking->broadcast) broadcast_.insert(caller.id);
  feeds_.join(caller.id, *caller.table, done);
}

void Tracker::leave(uint64_t id) {
  broadcast_.erase(id);
  feeds_.leave(id);
  if (feeds_.empty()) keys_.clear();
}

void Tracker::starting(Caller& caller, Unit& unit) const {
  unit.lists_keys = true;
  unit.read_at = keys_.position();
  auto& tracking = caller.tracking;
  if (tracking && tracking->noloop && !tracking->deferred && may_write(unit)) tracking->deferred.emplace();
}

void Tracker::answered(Caller& caller, const Unit& unit) {
  auto& tracking = caller.tracking;
  if (!tracking || unit.steps.empty() || !covers(caller.id)) return;
  // A write with an unknown outcome may have happened. If it happens later, the watch reports it.
  for (const auto& [stored, name, written] : accesses_of(unit)) {
    if (written && !unit.aborted) {
      for (const auto id : keys_.changed(stored).clients)
        if (id != caller.id || !tracking->noloop) invalidate(id, &name, caller.id);
      if (tracking->broadcasts(name)) invalidate(caller.id, &name, caller.id);
      if (tracking->deferred) tracking->deferred->erase(name);
    } else if (!written && unit.tracked && !keys_.remember(caller.id, stored, name, unit.read_at)) {
      invalidate(caller.id, &name, caller.id);
    }
  }
  if (flushes_keys(unit)) invalidate(caller.id, nullptr, caller.id);
  while (const auto evicted = keys_.evict())
    for (const auto id : evicted->clients) invalidate(id, &evicted->name, caller.id);
}

void Tracker::idle(Caller& caller) {
  if (!caller.tracking) return;
  for (const auto& key : std::exchange(caller.tracking->deferred, {}).value_or(std::set<std::string>()))
    invalidate(caller.id, &key, caller.id);
}

void Tracker::on_change(const model::WatchEvent& event, const ChangeFeeds::Clients& covered) {
  const auto readers = keys_.changed(event.key);
  std::vector<uint64_t> listeners;
  // The name of a deleted key is unknown if it was stored under its digest.
  const auto record = broadcast_.empty() ? std::nullopt : split_record(event.key, event.value);
  const std::string name(record ? record->name : "");
  if (database_of(event.key))
    for (const auto id : broadcast_)
      if (const auto* caller = find(id); caller != nullptr && caller->tracking && covered.contains(id))
        if (!record || caller->tracking->broadcasts(name)) listeners.push_back(id);
  for (const auto id : readers.clients) invalidate(id, &readers.name);
  for (const auto id : listeners) invalidate(id, record ? &name : nullptr);
}

// A client with a redirection notices only the loss of that connection.
void Tracker::on_loss(uint64_t id) {
  const auto* caller = find(id);
  if (caller == nullptr) return;
  for (const auto each : {caller->tracking ? caller->tracking->redirect : 0, id})
    if (auto* open = find(each)) open->link.close();
}

void Tracker::invalidate(uint64_t id, const std::string* key, uint64_t current) {
  auto* caller = find(id);
  if (caller == nullptr || !caller->tracking) return;
  auto& tracking = *caller->tracking;
  if (tracking.deferred && key != nullptr && id != current) return (void)tracking.deferred->insert(*key);
  const auto send = [current](Caller& to, std::initializer_list<Reply> items) {
    const auto push = Reply::array(items, Reply::Kind::push);
    to.id == current ? to.link.send(push, to.resp3) : to.link.push(push);
  };
  const auto keys = key != nullptr ? Reply::array({Reply::bulk(*key)}) : Reply::null();
  auto* target = tracking.redirect != 0 ? find(tracking.redirect) : caller;
  if (target == nullptr || target->token_id != caller->token_id) {
    if (caller->resp3) send(*caller, {Reply::bulk("tracking-redir-broken"), Reply::integer(tracking.redirect)});
  } else if (target->resp3) {
    send(*target, {Reply::bulk("invalidate"), keys});
  } else if (tracking.redirect != 0 && target->subscribed()) {
    send(*target, {Reply::bulk("message"), Reply::bulk("__redis__:invalidate"), keys});
  }
}

Caller* Tracker::find(uint64_t id) const {
  const auto found = clients_.find(id);
  return found == clients_.end() ? nullptr : found->second;
}

}  // namespace cantle::respgate
