#include "cmd/respgate/changes/tracker.h"

#include "cmd/respgate/server/caller.h"

namespace cantle::respgate {

namespace {

constexpr size_t kInvalidationBytes = size_t{1} << 20;  // a message takes no further key once it has this much
constexpr int kOwnWriteWaitDivisor = 4;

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

const std::string* Tracking::prefix_of(const std::string& key) const {
  const auto after = prefixes.upper_bound(key);
  return broadcast && after != prefixes.begin() && key.starts_with(*std::prev(after)) ? &*std::prev(after) : nullptr;
}

void Tracker::join(const Caller& caller, const client::Done<base::Nothing>& done) {
  if (!caller.tracking || find(caller.id) == nullptr) return done(base::ok());
  if (caller.tracking->broadcast) broadcast_.insert(caller.id);
  feeds_.join(caller.id, *caller.table, done);
}

void Tracker::leave(uint64_t id) {
  broadcast_.erase(id);
  writers_.erase(id);
  unsent_.erase(id);
  feeds_.leave(id);
  if (feeds_.empty()) keys_.clear();
}

void Tracker::starting(Caller& caller, Unit& unit) {
  const auto& tracking = caller.tracking;
  unit.lists_keys = tracking || (!feeds_.empty() && may_write(unit));
  unit.read_at = keys_.position();
  if (!tracking || !(tracking->broadcast || tracking->noloop) || !may_write(unit) || !covers(caller.id)) return;
  auto& held = writers_[caller.id].held;
  unit.unshared = tracking->noloop && tracking->broadcast;
  for (const auto& key : declared_keys(unit)) {
    held.try_emplace(key);
    unit.unshared = unit.unshared || (tracking->noloop && keys_.has(caller.id, key));
  }
}

void Tracker::ran(const Caller& caller, const std::vector<Unit*>& units, const std::function<void()>& done) {
  const auto writer = writers_.find(caller.id);
  if (writer == writers_.end() || !caller.tracking || !caller.table) return done();
  std::set<std::string> keys;
  for (const auto* unit : units) {
    if (!unit->finished || unit->aborted) continue;
    for (const auto& key : accesses_of(*unit)) {
      const auto held = writer->second.held.find(key.stored);
      const bool watched = caller.tracking->prefix_of(key.name) != nullptr || keys_.has(caller.id, key.stored) ||
                           (held != writer->second.held.end() && held->second.changes > 0);
      if (key.written && watched) keys.insert(key.stored);
    }
  }
  if (keys.empty()) return done();
  feeds_.catch_up(caller.table->with_timeout(caller.table->timeout() / kOwnWriteWaitDivisor), keys,
                  [this, id = caller.id, done](const base::Status& status) {
                    if (writers_.contains(id)) writers_[id].counted = status.has_value();
                    done();
                  });
}

void Tracker::answered(Caller& caller, const Unit& unit) {
  if (!unit.lists_keys || feeds_.empty()) return;
  // A write with an unknown outcome may have happened. If it happens later, the watch reports it.
  for (const auto& key : accesses_of(unit)) {
    if (key.written && !unit.aborted) wrote(caller, key);
    if (key.written || !caller.tracking || !covers(caller.id)) continue;
    const KeyState read{key.lsn, key.absent};
    if (unit.tracked
            ? !keys_.remember(caller.id, key.stored, key.name, unit.read_at, read)
            : caller.tracking->prefix_of(key.name) != nullptr && keys_.missed_change(key.stored, unit.read_at, read))
      invalidate(caller.id, key.stored, key.name, caller.id);
  }
  if (flushes_keys(unit)) invalidate_all(caller.id);
  while (const auto evicted = keys_.evict())
    for (const auto id : evicted->clients) send(id, Reply::array({Reply::bulk(evicted->name)}), caller.id);
}

void Tracker::wrote(Caller& caller, const KeyAccess& key) {
  const auto writer = writers_.find(caller.id);
  const bool counted = writer != writers_.end() && writer->second.counted;
  const bool ignores = caller.tracking && caller.tracking->noloop && counted;
  for (const auto id : keys_.changed(key.stored).clients)
    if (id != caller.id || !ignores) invalidate(id, key.stored, key.name, caller.id);
  if (ignores) {
    auto& held = writer->second.held;
    if (const auto own = held.find(key.stored); own != held.end() && own->second.changes == 1) held.erase(own);
  } else if (caller.tracking && caller.tracking->prefix_of(key.name) != nullptr) {
    invalidate(caller.id, key.stored, key.name, caller.id);
  }
}

void Tracker::invalidate_all(uint64_t current) {
  keys_.forget_keys();
  for (const auto id : feeds_.clients()) send(id, Reply::null(), current);
}

void Tracker::idle(Caller& caller) {
  if (const auto writer = writers_.extract(caller.id))
    for (const auto& [stored, key] : writer.mapped().held)
      if (key.changes > 0) invalidate(caller.id, stored, key.name, caller.id);
  send_broadcasts(caller.id, caller.id);
}

void Tracker::on_change(const model::WatchEvent& event, const ChangeFeeds::Clients& covered) {
  for (auto& [id, writer] : writers_)
    if (const auto held = writer.held.find(event.key); held != writer.held.end() && covered.contains(id))
      held->second.changes += held->second.changes > 0;
  const auto readers =
      keys_.changed(event.key, {model::quorum_lsn(event.version).value, event.type == model::WatchEvent::Type::del});
  std::vector<uint64_t> listeners;
  // The name of a deleted key is unknown if it was stored under its digest.
  const auto record = broadcast_.empty() ? std::nullopt : split_record(event.key, event.value);
  const std::string name(record ? record->name : "");
  if (database_of(event.key))
    for (const auto id : broadcast_)
      if (const auto* caller = find(id); caller != nullptr && caller->tracking && covered.contains(id))
        if (!record || caller->tracking->prefix_of(name) != nullptr) listeners.push_back(id);
  for (const auto id : readers.clients) invalidate(id, event.key, readers.name);
  for (const auto id : listeners) record ? invalidate(id, event.key, name) : send(id, Reply::null(), 0);
}

// A client with a redirection notices only the loss of that connection.
void Tracker::on_loss(uint64_t id) {
  const auto* caller = find(id);
  if (caller == nullptr) return;
  for (const auto each : {caller->tracking ? caller->tracking->redirect : 0, id})
    if (auto* open = find(each)) open->link.close();
}

void Tracker::invalidate(uint64_t id, const std::string& stored, const std::string& name, uint64_t current) {
  const auto* caller = find(id);
  if (caller == nullptr || !caller->tracking) return;
  const auto writer = writers_.find(id);
  if (writer != writers_.end() && (caller->tracking->noloop || writer->second.held.contains(stored))) {
    auto& key = writer->second.held[stored];
    key = {name, std::max<size_t>(key.changes, 1)};
  } else if (caller->tracking->broadcast) {
    if (caller->tracking->prefix_of(name) != nullptr) unsent_[id].insert(name);
  } else {
    send(id, Reply::array({Reply::bulk(name)}), current);
  }
}

// As in Redis, the keys of one prefix share a message.
void Tracker::send_broadcasts(uint64_t id, uint64_t current) {
  const auto entry = unsent_.extract(id);
  const auto* caller = find(id);
  if (!entry || caller == nullptr || !caller->tracking) return;
  std::vector<Reply> messages;
  const std::string* prefix = nullptr;
  for (const auto& name : entry.mapped()) {
    const auto* previous = std::exchange(prefix, caller->tracking->prefix_of(name));
    if (messages.empty() || prefix != previous || messages.back().bytes() >= kInvalidationBytes)
      messages.push_back(Reply::array());
    messages.back().add(Reply::bulk(name));
  }
  for (const auto& keys : messages) send(id, keys, current);
}

void Tracker::send_all_broadcasts() {
  while (!unsent_.empty()) send_broadcasts(unsent_.begin()->first, 0);
}

void Tracker::send(uint64_t id, const Reply& keys, uint64_t current) {
  auto* caller = find(id);
  if (caller == nullptr || !caller->tracking) return;
  const auto redirect = caller->tracking->redirect;
  const auto push_to = [current](Caller& to, std::initializer_list<Reply> items) {
    const auto push = Reply::array(items, Reply::Kind::push);
    to.id == current ? to.link.send(push, to.resp3) : to.link.push(push);
  };
  auto* target = redirect != 0 ? find(redirect) : caller;
  if (target == nullptr || target->token_id != caller->token_id || (target != caller && target->quit)) {
    if (caller->resp3) push_to(*caller, {Reply::bulk("tracking-redir-broken"), Reply::integer(redirect)});
  } else if (target->resp3) {
    push_to(*target, {Reply::bulk("invalidate"), keys});
  } else if (redirect != 0 && target->subscribed()) {
    push_to(*target, {Reply::bulk("message"), Reply::bulk(kInvalidationChannel), keys});
  }
}

Caller* Tracker::find(uint64_t id) const {
  const auto found = clients_.find(id);
  return found == clients_.end() ? nullptr : found->second;
}

}  // namespace cantle::respgate
