#include "cmd/respgate/changes/expiry_events.h"

#include "cmd/respgate/server/caller.h"
#include "lib/common/base/log.h"

namespace cantle::respgate {

bool ExpiryEvents::enabled() const { return gateway_.executor.event_classes.contains('x'); }

void ExpiryEvents::add(const Caller& caller, const client::Done<base::Nothing>& done) {
  if (!gateway_.clients.contains(caller.id)) return done(base::ok());
  subscribers_.insert(caller.id);
  if (!timer_.active()) timer_.start(kSettingsRefresh, kSettingsRefresh);
  if (!enabled()) return done(base::ok());
  const TokenKey token = joined_[caller.id] = &caller.table->client();
  auto& audience = audiences_[token];
  audience.clients.insert(caller.id);
  if (!audience.stream)
    audience.stream =
        std::make_shared<EventStream>(*caller.table, gateway_.broker, feeds_, gateway_.executor.event_classes,
                                      std::bind_front(&ExpiryEvents::on_failure, this, token));
  feeds_.join(caller.id, *caller.table, [this, id = caller.id, done](const base::Status& status) {
    if (!status) leave(id);
    done(status);
  });
}

void ExpiryEvents::remove(uint64_t id) {
  subscribers_.erase(id);
  leave(id);
}

void ExpiryEvents::leave(uint64_t id) {
  const auto entry = joined_.extract(id);
  if (!entry) return;
  feeds_.leave(id);
  auto& audience = audiences_.at(entry.mapped());
  audience.clients.erase(id);
  if (!audience.clients.empty()) return;
  audience.stream->flush();
  audiences_.erase(entry.mapped());
}

void ExpiryEvents::review() {
  if (subscribers_.empty()) return timer_.stop();
  gateway_.settings.refresh(*gateway_.clients.at(*subscribers_.begin())->table, [] {});
  if (!enabled()) {
    while (!joined_.empty()) leave(joined_.begin()->first);
    return;
  }
  for (const auto id : subscribers_)
    if (!joined_.contains(id))
      add(*gateway_.clients.at(id), [this, id](const base::Status& status) {
        if (!status) close(id);
      });
}

bool ExpiryEvents::intercept(const Table& table, std::vector<Message>& messages, model::Lsn lsn) {
  const auto audience = audiences_.find(&table.client());
  if (audience != audiences_.end()) audience->second.stream->add_record(std::move(messages), lsn);
  return audience != audiences_.end();
}

void ExpiryEvents::on_change(const model::WatchEvent& event, const ChangeFeeds::Clients& covered) {
  if (!covered.empty()) audiences_.at(joined_.at(*covered.begin())).stream->add_change(event);
}

void ExpiryEvents::on_failure(TokenKey token, const base::Error& error) {
  const auto clients = audiences_.at(token).clients;
  base::log(base::Level::warn, "change_listeners_closed", {{"count", clients.size()}, {"error", error.text}});
  for (const auto id : clients) close(id);
}

void ExpiryEvents::close(uint64_t id) {
  remove(id);
  const auto found = gateway_.clients.find(id);
  if (found == gateway_.clients.end() || !found->second->subscribed()) return;
  ++gateway_.broker.counts.dropped_subscribers;
  found->second->link.close();
}

}  // namespace cantle::respgate
