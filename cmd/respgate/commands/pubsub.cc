// Publish/subscribe.
#include "cmd/respgate/changes/keyspace_events.h"
#include "cmd/respgate/commands/discovery.h"
#include "cmd/respgate/commands/dispatch.h"
#include "cmd/respgate/server/prerequisites.h"
#include "cmd/respgate/txn/workspace.h"
#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/map/hash_slots.h"

namespace cantle::respgate {

namespace {

using ChannelKind = Subscriptions::Kind;

const Subscriptions& subscriptions_of(const Call& call) {
  static const Subscriptions none;
  return call.view.subscriptions != nullptr ? *call.view.subscriptions : none;
}

RemoteCensus& other_gateways(const Call& call) {
  auto& census = call.view.workspace.censuses[call.view.gateway];
  if (!census) census = std::make_shared<RemoteCensus>(call.view.workspace, call.view.gateway);
  return *census;
}

// The names with subscribers on any gateway.
RemoteCensus::Counts subscribed_names(const Call& call, ChannelKind kind) {
  auto names = other_gateways(call).all(kind);
  for (const auto& entry : subscriptions_of(call).index(kind)) names[entry.first] += entry.second.size();
  return names;
}

Outcome publish_message(const Call& call) {
  TRY(check_channel(call.args[1]));
  const Message message{call.args[1], call.args[2], call.command.name == "spublish"};
  TRY(call.view.publish(message));
  size_t receivers = other_gateways(call).receivers(message);
  for (const auto& match : subscriptions_of(call).matches(message)) receivers += match.clients.size();
  return Reply::integer(receivers);
}

Reply subscription_reply(const Caller& caller, ChannelKind kind, const std::string& type, const std::string* name) {
  const auto& names = caller.subscriptions().of(caller.id).names;
  const auto count = kind == Subscriptions::shard
                         ? names[kind].size()
                         : names[Subscriptions::channel].size() + names[Subscriptions::pattern].size();
  return Reply::array({Reply::bulk(type), Reply::bulk_or_null(name), Reply::integer(count)}, Reply::Kind::push);
}

// Each is sent at once, so that no limit on a reply's size applies.
void confirm_subscription(Caller& caller, ChannelKind kind, const Args& args, const std::string* name) {
  caller.link.send(subscription_reply(caller, kind, lower(args[0]), name), caller.resp3);
}

Outcome add_subscriptions(Caller& caller, ChannelKind kind, const Args& args) {
  auto& subscriptions = caller.subscriptions();
  if (!caller.gateway.clients.contains(caller.id)) return Reply{.kind = Reply::Kind::sequence};  // it has closed
  const auto names = std::span(args).subspan(1);
  const auto same_principal = [&](uint64_t id) {
    const auto other = caller.gateway.clients.find(id);
    if (other == caller.gateway.clients.end()) return false;
    const auto& table = other->second->table;
    return table && caller.table && table->principal() == caller.table->principal();
  };
  TRY(subscriptions.check(caller.id, kind, names, same_principal));
  for (const auto& name : names) {
    subscriptions.add(caller.id, kind, name);
    caller.announce();
    confirm_subscription(caller, kind, args, &name);
  }
  return Reply{.kind = Reply::Kind::sequence};
}

// Prepares for subscriptions that may get keyspace notifications. The error is a reply.
void expect_events(const CallerPtr& caller, ChannelKind kind, const Args& args,
                   const client::Done<base::Nothing>& done) {
  const auto names = std::span(args).subspan(1);
  const auto matches = [kind](const auto& name) { return may_receive_events(name, kind == Subscriptions::pattern); };
  if (kind == Subscriptions::shard || std::ranges::none_of(names, matches)) return done(base::ok());
  const bool by_name = std::ranges::any_of(names, [](const auto& name) { return name.starts_with("__key"); });
  caller->gateway.settings.refresh(*caller->table, [caller, by_name, done] {
    auto& gateway = caller->gateway;
    if (by_name && gateway.executor.event_classes.empty() && gateway.events_off_log.open(gateway.loop.now()))
      base::log(base::Level::warn, "keyspace_events_off",
                {{"peer", caller->peer}, {"hint", "a client waits for them; use CONFIG SET notify-keyspace-events"}});
    gateway.expiry_events.add(*caller, done);
  });
}

template <ChannelKind kKind>
void subscribe(const CallerPtr& caller, const Args& args, const Respond& done) {
  // Sentinel events come from the gateway.
  if (!caller->table || caller->sentinel) return done(add_subscriptions(*caller, kKind, args));
  caller->gateway.broker.join(caller->id, caller->link, *caller->table, [=](const base::Status& joined) {
    if (!joined) return done(base::fail(resp_error(joined.error(), false)));
    expect_events(caller, kKind, args, [=](const base::Status& ready) {
      // The watch of the messages may have failed meanwhile.
      if (ready && !caller->gateway.broker.has_joined(caller->id)) return subscribe<kKind>(caller, args, done);
      done(ready ? add_subscriptions(*caller, kKind, args) : base::fail(ready.error()));
    });
  });
}

template <ChannelKind kKind>
void unsubscribe(const CallerPtr& caller, const Args& args, const Respond& done) {
  auto& subscriptions = caller->subscriptions();
  const auto& own = subscriptions.of(caller->id).names[kKind];
  const auto names = args.size() > 1 ? Args(args.begin() + 1, args.end()) : Args(own.begin(), own.end());
  if (names.empty()) confirm_subscription(*caller, kKind, args, nullptr);
  for (const auto& name : names) {
    subscriptions.remove(caller->id, kKind, name);
    caller->announce();
    confirm_subscription(*caller, kKind, args, &name);
  }
  if (!caller->subscribed()) caller->gateway.expiry_events.remove(caller->id);
  done(Reply{.kind = Reply::Kind::sequence});
}

template <ChannelKind kKind>
Outcome list_channels(const Call& call) {
  if (call.args.size() > 3) return arity_error("pubsub|" + lower(call.args[1]));
  TRY(check_pattern(call.args.back()));
  auto out = Reply::array();
  for (const auto& entry : subscribed_names(call, kKind))
    if (call.args.size() == 2 || glob_matches(call.args[2], entry.first)) out.add(Reply::bulk(entry.first));
  return out;
}

template <ChannelKind kKind>
Outcome count_subscribers(const Call& call) {
  const auto& index = subscriptions_of(call).index(kKind);
  auto out = Reply::array();
  for (const auto& name : std::span(call.args).subspan(2)) {
    const size_t remote = other_gateways(call).count(kKind, name);
    out.add_pair(Reply::bulk(name), Reply::integer(remote + (index.contains(name) ? index.at(name).size() : 0)), false);
  }
  return out;
}

Outcome count_patterns(const Call& call) {
  return Reply::integer(subscribed_names(call, Subscriptions::pattern).size());
}

Outcome pubsub_command(const Call& call) {
  static constexpr SubcommandRow<DataHandler> kRows[] = {
      {"CHANNELS [pattern]", -2, list_channels<Subscriptions::channel>},
      {"NUMPAT", 2, count_patterns},
      {"NUMSUB [channel ...]", -2, count_subscribers<Subscriptions::channel>},
      {"SHARDCHANNELS [pattern]", -2, list_channels<Subscriptions::shard>},
      {"SHARDNUMSUB [channel ...]", -2, count_subscribers<Subscriptions::shard>},
  };
  return dispatch_subcommand(kRows, call.args, call);
}

}  // namespace

void end_moved_subscriptions(GatewayState& gateway, const Membership::SlotMaps& previous_slots) {
  auto& subscriptions = gateway.broker.subscriptions;
  const auto channels = subscriptions.index(Subscriptions::shard);  // a push can close a connection
  for (const auto& [channel, ids] : channels)
    for (const auto id : ids) {
      const auto found = gateway.clients.find(id);
      if (found == gateway.clients.end() || !found->second->cluster) continue;
      auto& caller = *found->second;
      if (!caller.slots()->has_lost(model::hash_slot(channel), *previous_slots.at(caller.cluster_replica ? 1 : 0)))
        continue;
      subscriptions.remove(id, Subscriptions::shard, channel);
      if (!caller.subscribed()) gateway.expiry_events.remove(id);
      caller.active = gateway.loop.now();
      caller.announce();
      caller.link.push(subscription_reply(caller, Subscriptions::shard, "sunsubscribe", &channel));
    }
}

Commands pubsub_commands() {
  return {
      {"psubscribe", -2, Command::pubsub | Command::when_subscribed, kNoKeys, &subscribe<Subscriptions::pattern>},
      {"publish", 3, kWrite | Command::pubsub, kNoKeys, publish_message, WriteKind::neutral, kNoEvents},
      {"pubsub", -2, Command::pubsub, kNoKeys, pubsub_command},
      {"punsubscribe", -1, Command::pubsub | Command::when_subscribed, kNoKeys, &unsubscribe<Subscriptions::pattern>},
      {"spublish", 3, kWrite | Command::pubsub | Command::blind, kOneKey, publish_message, WriteKind::neutral,
       kNoEvents},
      {"ssubscribe", -2, Command::pubsub | Command::when_subscribed, kAllKeys, &subscribe<Subscriptions::shard>},
      {"subscribe", -2, Command::pubsub | Command::when_subscribed, kNoKeys, &subscribe<Subscriptions::channel>},
      {"sunsubscribe", -1, Command::pubsub | Command::when_subscribed, kAllKeys, &unsubscribe<Subscriptions::shard>},
      {"unsubscribe", -1, Command::pubsub | Command::when_subscribed, kNoKeys, &unsubscribe<Subscriptions::channel>},
  };
}

}  // namespace cantle::respgate
