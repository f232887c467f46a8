#include "cmd/respgate/pubsub/subscriptions.h"

#include <algorithm>

#include "cmd/respgate/commands/arguments.h"
#include "lib/common/base/quota.h"

namespace cantle::respgate {

namespace {

constexpr size_t kChannelNameMax = 4096;
constexpr size_t kSubscribedPatternsMax = 10'000;  // each message is matched against all of them
constexpr size_t kSubscriberBytesMax = size_t{32} << 20;

size_t subscription_bytes(const std::string& name) { return 2 * name.size() + 256; }

}  // namespace

base::Status check_channel(std::string_view name) {
  if (name.size() > kChannelNameMax) return refuse("a channel name is limited to 4096 bytes");
  return base::ok();
}

base::Status Subscriptions::check(uint64_t client, Kind kind, std::span<const std::string> names,
                                  const std::function<bool(uint64_t)>& same_principal) const {
  const auto& own = of(client);
  size_t bytes = own.bytes, added = 0;
  for (const auto& name : names) {
    TRY(kind == pattern ? check_pattern(name) : check_channel(name));
    if (!own.names[kind].contains(name)) bytes += subscription_bytes(name);
    if (kind == pattern && !indexes_[pattern].contains(name)) ++added;
  }
  if (bytes > kSubscriberBytesMax) return refuse("the subscriptions of a connection are limited to 32 MiB");
  const auto own_patterns = [&] {
    size_t count = added;
    for (const auto& [glob, clients] : indexes_[pattern])
      if (!same_principal || std::ranges::any_of(clients, std::cref(same_principal))) ++count;
    return count;
  };
  if (added > 0 && !base::within_quota(kSubscribedPatternsMax, indexes_[pattern].size() + added, own_patterns))
    return refuse("a gateway is limited to 10000 different patterns");
  return base::ok();
}

void Subscriptions::add(uint64_t client, Kind kind, const std::string& name) {
  auto& own = subscribers_[client];
  if (!own.names[kind].insert(name).second) return;
  own.bytes += subscription_bytes(name);
  auto& clients = indexes_[kind][name];
  clients.insert(client);
  if (on_count) on_count(kind, name, clients.size());
}

void Subscriptions::remove(uint64_t client, Kind kind, const std::string& name) {
  const auto entry = indexes_[kind].find(name);
  if (entry == indexes_[kind].end() || entry->second.erase(client) == 0) return;
  if (on_count) on_count(kind, name, entry->second.size());
  if (entry->second.empty()) indexes_[kind].erase(entry);
  auto& own = subscribers_.at(client);
  own.bytes -= subscription_bytes(name);
  own.names[kind].erase(name);
  if (own.bytes == 0) subscribers_.erase(client);
}

void Subscriptions::remove_all(uint64_t client) {
  const auto names = of(client).names;
  for (const auto kind : {channel, pattern, shard})
    for (const auto& name : names[kind]) remove(client, kind, name);
}

std::vector<Subscriptions::Match> Subscriptions::matches(const Message& message) const {
  std::vector<Match> all;
  const auto kind = message.shard ? shard : channel;
  if (const auto entry = indexes_[kind].find(message.channel); entry != indexes_[kind].end())
    all.push_back({kind, entry->first, {entry->second.begin(), entry->second.end()}});
  if (message.shard) return all;
  for (const auto& [glob, clients] : indexes_[pattern])
    if (glob_matches(glob, message.channel)) all.push_back({pattern, glob, {clients.begin(), clients.end()}});
  return all;
}

const Subscriptions::Subscriber& Subscriptions::of(uint64_t client) const {
  static const Subscriber none;
  const auto found = subscribers_.find(client);
  return found == subscribers_.end() ? none : found->second;
}

}  // namespace cantle::respgate
