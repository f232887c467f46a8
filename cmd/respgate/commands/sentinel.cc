// SENTINEL. Every gateway answers as a sentinel, and the oldest live one is the primary of every service name.
#include "cmd/respgate/commands/discovery.h"
#include "cmd/respgate/commands/dispatch.h"
#include "cmd/respgate/server/prerequisites.h"
#include "lib/base/log.h"

namespace cantle::respgate {

namespace {

std::string sentinel_id(const Gateway& gateway) {
  const auto digest = base::sha256(gateway.lease_record());
  return base::to_hex(std::string(digest.begin(), digest.begin() + 20));
}

Reply describe_gateway(const std::string& name, const Gateway& gateway, const std::string& flags, Args more = {}) {
  more.insert(more.begin(), {"name", name, "ip", gateway.host, "port", std::to_string(gateway.port), "runid",
                             sentinel_id(gateway), "flags", flags});
  return Reply::bulks(more, Reply::Kind::map);
}

base::Result<Gateways> sentinels_of(const Caller& caller) {
  auto gateways = sentinel_gateways(caller.gateway.membership.live());
  if (gateways.empty()) return refuse("no gateway has a TCP address to announce; see --listen in respgate(8)");
  return gateways;
}

// A client that is told that the primary is down asks the next gateway.
Outcome describe_primary(const Caller& caller, const std::string& name) {
  TRY_ASSIGN(const auto gateways, sentinels_of(caller));
  return describe_gateway(name, gateways[0], caller.gateway.membership.cut_off() ? "master,s_down" : "master",
                          {"role-reported", "master", "num-slaves", "0", "num-other-sentinels",
                           std::to_string(gateways.size() - 1), "quorum", "1"});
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

Outcome sentinel_address(Caller& caller, const Args&) {
  TRY_ASSIGN(const auto gateways, sentinels_of(caller));
  if (caller.gateway.membership.cut_off()) return Reply::null_array();
  if (gateways.size() > 1 && gateways[0] == caller.gateway.membership.self())
    caller.followups.emplace_back(answer_late);
  return Reply::bulks(Args{gateways[0].host, std::to_string(gateways[0].port)});
}

Outcome sentinel_others(Caller& caller, const Args&) {
  TRY_ASSIGN(const auto gateways, sentinels_of(caller));
  const auto& self = caller.gateway.membership.self();
  auto out = Reply::array();
  for (const auto& other : gateways)
    if (other.host != self.host || other.port != self.port)
      out.add(describe_gateway(sentinel_id(other), other, "sentinel"));
  return out;
}

// Clients that prefer replicas then read from the primary.
Outcome sentinel_replicas(Caller&, const Args&) { return Reply::array(); }

Outcome sentinel_myid(Caller& caller, const Args&) {
  return Reply::bulk(sentinel_id(caller.gateway.membership.self()));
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
      {"SENTINELS name", 3, sentinel_others},
      {"SLAVES name", 3, sentinel_replicas},
  };
  return dispatch_subcommand(kRows, args, caller, args);
}

Prerequisite before_sentinel(const Caller&, const Args&) {
  return
      [](const CallerPtr& self, const std::function<void()>& done) { self->gateway.membership.discover(true, done); };
}

}  // namespace

bool is_sentinel_event(std::string_view name) {
  static const std::set<std::string_view> events{
      "switch-master", "sdown", "odown", "sentinel", "slave", "reboot", "slave-reconf-done", "replica-reconf-done"};
  const size_t signs = std::min(name.find_first_not_of("+-[]"), name.size());
  return signs <= 4 && (signs > 0 || name == "switch-master") && events.contains(name.substr(signs));
}

bool is_discovery_request(const Command* command, const Args& args) {
  const auto name = command != nullptr ? command->name : "";
  if (name == "subscribe" || name == "psubscribe")
    return std::all_of(args.begin() + 1, args.end(),
                       [](const auto& arg) { return arg == "*" || is_sentinel_event(arg); });
  if (name == "client" && args.size() > 1)  // parts of the clients' handshakes
    return is_word(args[1], "setinfo") || is_word(args[1], "setname") || is_word(args[1], "maint_notifications");
  return name == "sentinel" || (name == "ping" && args.size() == 1) || name == "unsubscribe" || name == "punsubscribe";
}

void gateways_changed(GatewayState& gateway, const Gateways& previous, const SlotMap& previous_slots) {
  const auto before = sentinel_gateways(previous), after = sentinel_gateways(gateway.membership.live());
  const auto address = [](const Gateways& list) { return list[0].host + ' ' + std::to_string(list[0].port); };
  if (!before.empty() && !after.empty() && address(before) != address(after)) {
    base::log(base::Level::notice, "primary_gateway", {{"host", after[0].host}, {"port", after[0].port}});
    // node-redis asks again only after the first two.
    for (const auto& name : gateway.options.sentinel_names) {
      for (const auto* event : {"+sdown", "+odown"}) gateway.deliver({event, "master " + name + ' ' + address(before)});
      gateway.deliver({"+switch-master", name + ' ' + address(before) + ' ' + address(after)});
    }
  }
  if (previous_slots.owns_same_slots(*gateway.membership.slots())) return;
  for (const auto id : std::set(gateway.expiry_events.subscribers())) {
    const auto found = gateway.clients.find(id);
    if (found == gateway.clients.end() || !found->second->cluster || gateway.executor.event_classes.empty()) continue;
    ++gateway.broker.counts.dropped_subscribers;
    found->second->link.close();
  }
}

Commands sentinel_commands() {
  return {{.name = "sentinel", .arity = -2, .handler = sentinel_command, .prerequisite = before_sentinel}};
}

}  // namespace cantle::respgate
