#include "cmd/respgate/changes/expiry_events.h"

#include "cmd/respgate/changes/keyspace_events.h"
#include "cmd/respgate/server/caller.h"

namespace cantle::respgate {

bool ExpiryEvents::enabled() const { return gateway_.executor.event_classes.find('x') != std::string::npos; }

void ExpiryEvents::add(const Caller& caller, const client::Done<base::Nothing>& done) {
  if (!gateway_.clients.contains(caller.id)) return done(base::ok());
  subscribers_.insert(caller.id);
  if (!timer_.active()) timer_.start(kSettingsRefresh, kSettingsRefresh);
  if (!enabled()) return done(base::ok());
  joined_.insert(caller.id);
  feeds_.join(caller.id, *caller.table, [this, id = caller.id, done](const base::Status& status) {
    if (!status) joined_.erase(id);
    done(status);
  });
}

void ExpiryEvents::remove(uint64_t id) {
  subscribers_.erase(id);
  joined_.erase(id);
  feeds_.leave(id);
}

void ExpiryEvents::review() {
  if (subscribers_.empty()) return timer_.stop();
  gateway_.settings.refresh(*gateway_.clients.at(*subscribers_.begin())->table, [] {});
  if (!enabled()) {
    for (const auto id : std::exchange(joined_, {})) feeds_.leave(id);
    return;
  }
  for (const auto id : subscribers_)
    if (!joined_.contains(id))
      add(*gateway_.clients.at(id), [this, id](const base::Status& status) {
        if (!status) close(id);
      });
}

void ExpiryEvents::on_change(const model::WatchEvent& event, const ChangeFeeds::Clients& covered) {
  const auto record = event.expired ? split_record(event.key, "") : std::nullopt;
  if (!record) return;
  const KeyEvent expired{'x', "expired", database_of(event.key).value_or(0), std::string(record->name)};
  for (const auto& message : event_messages(gateway_.executor.event_classes, expired))
    gateway_.deliver(message, [&](uint64_t id) { return covered.contains(id); });
}

void ExpiryEvents::close(uint64_t id) {
  remove(id);
  const auto found = gateway_.clients.find(id);
  if (found == gateway_.clients.end() || !found->second->subscribed()) return;
  ++gateway_.broker.counts.dropped_subscribers;
  found->second->link.close();
}

}  // namespace cantle::respgate
