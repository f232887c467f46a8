// SENTINEL. Every gateway answers as a sentinel, and the oldest live one is the primary of every service name.
#include "cmd/respgate/commands/discovery.h"
#include "cmd/respgate/commands/dispatch.h"
#include "cmd/respgate/server/prerequisites.h"
#include "lib/common/base/log.h"

namespace cantle::respgate {

namespace {

using Instance = SentinelView::Instance;

// It differs for each process.
std::string run_id_of(const Gateway& gateway) {
  const auto digest = base::sha256(gateway.lease_record());
  return base::to_hex(std::string(digest.begin(), digest.begin() + 20));
}

Reply describe_instance(const std::string& name, const Instance& instance, const std::string& run_id,
                        const std::string& role, Args more = {}) {
  more.insert(more.begin(), {"name", name, "ip", instance.host, "port", std::to_string(instance.port), "runid", run_id,
                             "flags", instance.down ? "s_down," + role + ",disconnected" : role});
  return Reply::bulks(more, Reply::Kind::map);
}

// A gateway without a Sentinel port answers on its data port.
std::vector<Reply> other_sentinels(const Caller& caller, const SentinelView& view) {
  const auto& membership = caller.gateway.membership;
  std::vector<Reply> found;
  found.reserve(view.sentinels.size());
  for (const auto& other : view.sentinels)
    found.push_back(describe_instance(other.id(), other, other.id(), "sentinel"));
  for (const auto& other : sentinel_gateways(membership.live())) {
    const auto has_own_port = [&](const Member& member) { return member.is(other) && member.sentinel_port != 0; };
    const bool is_self = other.host == membership.self().host && other.port == membership.self().port;
    if (!is_self && std::ranges::none_of(membership.roster().members, has_own_port))
      found.push_back(describe_instance(run_id_of(other), {other.host, other.port}, run_id_of(other), "sentinel"));
  }
  return found;
}

// Those that get events, the configured ones first.
std::vector<std::string> service_names(const GatewayState& gateway) {
  auto names = gateway.options.sentinel_names;
  for (const auto& name : gateway.membership.roster().names)
    if (std::ranges::count(names, name) == 0) names.push_back(name);
  return names;
}

base::Result<SentinelView> view_for(const Caller& caller, const std::string& name) {
  auto view = caller.gateway.membership.sentinel_view();
  if (!view.primary) return refuse("no gateway has a TCP address to announce; see --listen in respgate(8)");
  if (!is_service_name(name)) return refuse("No such master with that name");
  return view;
}

// A client that is told that the primary is down asks the next gateway.
Outcome describe_primary(const Caller& caller, const std::string& name) {
  TRY_ASSIGN(const auto view, view_for(caller, name));
  const auto& membership = caller.gateway.membership;
  const auto primary = sentinel_gateways(membership.live())[0];
  return describe_instance(
      name, {primary.host, primary.port}, run_id_of(primary), membership.cut_off() ? "master,s_down" : "master",
      {"role-reported", "master", "num-slaves", std::to_string(view.replicas.size()), "num-other-sentinels",
       std::to_string(other_sentinels(caller, view).size()), "quorum", "1"});
}

Outcome sentinel_primary(Caller& caller, const Args& args) { return describe_primary(caller, args[2]); }

Outcome sentinel_primaries(Caller& caller, const Args&) {
  auto out = Reply::array();
  for (const auto& name : caller.gateway.options.sentinel_names) {
    TRY_ASSIGN(auto primary, describe_primary(caller, name));
    out.add(std::move(primary));
  }
  return out;
}

// go-redis keeps the sentinel that answers first. If that is the primary, it hears nothing when that host falls silent.
void answer_late(const std::shared_ptr<Caller>& caller, const Respond& done) {
  constexpr std::chrono::milliseconds kPrimaryDelay{20};
  caller->gateway.membership.table().client().after(kPrimaryDelay, [done] { done(Reply::ok()); });
}

Outcome sentinel_address(Caller& caller, const Args& args) {
  if (!is_service_name(args[2])) return Reply::null_array();
  TRY(view_for(caller, args[2]));
  if (caller.gateway.membership.cut_off()) return Reply::null_array();
  const auto gateways = sentinel_gateways(caller.gateway.membership.live());
  if (!caller.sentinel && gateways.size() > 1 && gateways[0] == caller.gateway.membership.self())
    caller.followups.emplace_back(answer_late);
  return Reply::bulks(Args{gateways[0].host, std::to_string(gateways[0].port)});
}

Outcome sentinel_others(Caller& caller, const Args& args) {
  TRY_ASSIGN(const auto view, view_for(caller, args[2]));
  auto out = Reply::array();
  for (auto& other : other_sentinels(caller, view)) out.add(std::move(other));
  return out;
}

Outcome sentinel_replicas(Caller& caller, const Args& args) {
  const auto view = caller.gateway.membership.sentinel_view();
  auto out = Reply::array();
  if (!view.primary) return out;
  TRY(view_for(caller, args[2]));
  for (const auto& replica : view.replicas)
    out.add(describe_instance(replica.address(':'), replica, replica.id(), "slave",
                              {"role-reported", "slave", "master-link-down-time", "0", "master-link-status",
                               replica.down ? "err" : "ok", "master-host", view.primary->host, "master-port",
                               std::to_string(view.primary->port), "slave-priority", "100", "slave-repl-offset", "0"}));
  return out;
}

Outcome sentinel_myid(Caller& caller, const Args&) {
  const auto& self = caller.gateway.membership.self();
  return Reply::bulk(caller.sentinel ? Instance{self.host, caller.port()}.id() : run_id_of(self));
}

// The names share one set of gateways, so any match forgets those that are down.
Outcome sentinel_reset(Caller& caller, const Args& args) {
  TRY(check_pattern(args[2]));
  const auto matches = [pattern = args[2]](const std::string& name) { return glob_matches(pattern, name); };
  const auto count = std::ranges::count_if(service_names(caller.gateway), matches);
  if (count == 0) return Reply::integer(0);
  TRY(edit_roster(caller, [matches](Roster& roster, const Gateways& live) {
    std::erase_if(roster.names, matches);
    std::erase_if(roster.members, [&](const Member& member) { return !member.is_live(live); });
  }));
  return Reply::integer(count);
}

Outcome sentinel_command(Caller& caller, const Args& args) {
  static constexpr SubcommandRow<LocalHandler> kRows[] = {
      {"GET-MASTER-ADDR-BY-NAME name", 3, sentinel_address},
      {"GET-PRIMARY-ADDR-BY-NAME name", 3, sentinel_address},
      {"MASTER name", 3, sentinel_primary},
      {"MASTERS", 2, sentinel_primaries},
      {"MYID", 2, sentinel_myid},
      {"PRIMARIES", 2, sentinel_primaries},
      {"PRIMARY name", 3, sentinel_primary},
      {"REPLICAS name", 3, sentinel_replicas},
      {"RESET pattern", 3, sentinel_reset},
      {"SENTINELS name", 3, sentinel_others},
      {"SLAVES name", 3, sentinel_replicas},
  };
  return dispatch_subcommand(kRows, args, caller, args);
}

// A new service name is shared before it is answered, so that every gateway publishes its events. A client that gets
// +switch-master may ask any sentinel for the address, so that answer must be current.
void discover_primary(const CallerPtr& caller, const std::function<void()>& done) {
  const auto& args = *caller->request;
  auto& membership = caller->gateway.membership;
  if (args.size() == 3 && !is_word(args[1], "reset") && is_service_name(args[2]) &&
      std::ranges::count(caller->gateway.options.sentinel_names, args[2]) == 0)
    membership.use_name(args[2]);
  const bool asks_address = caller->sentinel && lower(args[1]).starts_with("get-");
  asks_address && !membership.has_error() ? membership.reload(done) : membership.discover(true, done);
}

Prerequisite before_sentinel(const Caller&, const Args&) { return discover_primary; }

void publish_sentinel_event(GatewayState& gateway, const Message& message) {
  if (gateway.membership.addresses().sentinel_port == 0) return gateway.deliver(message);
  for (const auto& match : gateway.sentinel_subscriptions.matches(message))
    for (const auto id : match.clients)
      if (const auto client = gateway.clients.find(id); client != gateway.clients.end())
        client->second->link.push(message_push(message, match));
}

}  // namespace

bool is_sentinel_event(std::string_view name) {
  static const std::set<std::string_view> events{
      "switch-master", "sdown", "odown", "sentinel", "slave", "reboot", "slave-reconf-done", "replica-reconf-done"};
  const size_t signs = std::min(name.find_first_not_of("+-[]"), name.size());
  return signs <= 4 && (signs > 0 || name == "switch-master") && events.contains(name.substr(signs));
}

void gateways_changed(GatewayState& gateway, const SentinelView& before, const Membership::SlotMaps& previous_slots) {
  const auto after = gateway.membership.sentinel_view();
  if (before.primary && after.primary && !before.primary->has_address_of(*after.primary))
    base::log(base::Level::notice, "primary_gateway", {{"host", after.primary->host}, {"port", after.primary->port}});
  for (const auto& name : service_names(gateway))
    for (const auto& event : sentinel_events(before, after, name))
      publish_sentinel_event(gateway, {event.channel, event.payload});
  if (previous_slots[0]->self() != nullptr) {
    end_moved_subscriptions(gateway, previous_slots);
    // Until it answers MOVED for a slot that it has lost, a node accepts the subscriptions of clients with an old map.
    gateway.membership.table().client().after(
        SlotMap::kSettleTime, [&gateway, previous_slots] { end_moved_subscriptions(gateway, previous_slots); });
  }
  const auto& slots = gateway.membership.slots();
  const bool moved = !previous_slots[0]->owns_same_slots(*slots[0]);
  const bool replica_moved = !previous_slots[1]->owns_same_slots(*slots[1]);
  for (const auto id : std::set(gateway.expiry_events.subscribers())) {
    const auto found = gateway.clients.find(id);
    if (found == gateway.clients.end() || !found->second->cluster || gateway.executor.event_classes.empty()) continue;
    if (!(found->second->cluster_replica ? replica_moved : moved)) continue;
    ++gateway.broker.counts.dropped_subscribers;
    found->second->link.close();
  }
}

Commands sentinel_commands() {
  return {{.name = "sentinel", .arity = -2, .handler = sentinel_command, .prerequisite = before_sentinel}};
}

}  // namespace cantle::respgate
