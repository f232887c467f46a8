#include "cmd/respgate/server/gateway_state.h"
#include "cmd/respgate/changes/keyspace_events.h"
#include "cmd/respgate/commands/discovery.h"

#include "cmd/respgate/server/caller.h"
#include "cmd/respgate/shared/scripts.h"
#include "cmd/respgate/txn/errors.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/messages/error_phrases.h"
#include "lib/common/model/messages/limit_messages.h"
#include "lib/gateway/table_rights.h"

namespace cantle::respgate {

namespace {
constexpr size_t kRunIdBytes = 20;
// For this long after a space error, any write may be the delete that makes room.
constexpr std::chrono::minutes kSpaceShortage{1};
}  // namespace

GatewayState::GatewayState(io::Loop& event_loop, const gateway::Discovery& discovery, Options chosen)
    : loop(event_loop),
      options(std::move(chosen)),
      started(loop.now()),
      sessions(loop, discovery, options.tokens_max),
      sweeper(loop, discovery,
              {.table = options.table,
               .timeout = options.timeout,
               .interval = options.sweep_interval,
               .full_interval = options.full_sweep_interval,
               .own_token = options.own_token}),
      readiness(loop, discovery),
      field_expirer({loop, discovery, executor, sessions, settings}, options.table, options.own_token, options.timeout),
      membership(loop, discovery, executor, options.table, options.own_token) {
  while (run_id.size() < kRunIdBytes) base::put_u64_be(run_id, loop.random().u64());
  run_id = base::to_hex(run_id.substr(0, kRunIdBytes));
  executor.resources.staging_bytes = options.staging_bytes;
  executor.resources.on_garbage = [this](const Garbage& garbage) { sweeper.note(garbage); };
  executor.order_by_slot = options.order_by_slot;
  executor.on_written = [this](const std::string& key) {
    blocker.written(key);
    field_expirer.written(key);
  };
  last_client_id = membership.self().first_client_id();
  membership.on_change = [this](const SentinelView& view, const Membership::SlotMaps& slots) {
    gateways_changed(*this, view, slots);
  };
  membership.forget_after = std::chrono::ceil<std::chrono::seconds>(options.forget_after);
  membership.has_listeners = [this] {
    return (membership.addresses().sentinel_port != 0 ? sentinel_subscriptions : broker.subscriptions).subscribers() >
           0;
  };
  broker.subscriptions.on_count = [this](Subscriptions::Kind kind, const std::string& name, size_t count) {
    if (!is_sentinel_event(name)) membership.count(kind, name, count);
  };
  // Clients of Redis Cluster subscribe to the keyspace events of every node.
  broker.accepts = [this](uint64_t id, const Message& message) {
    const auto key = key_of_event(message);
    const auto client = key ? clients.find(id) : clients.end();
    return client == clients.end() || !client->second->cluster || client->second->slots()->owns(*key);
  };
  broker.intercept = std::bind_front(&ExpiryEvents::intercept, &expiry_events);
  settings.on_read = [this](const Settings& previous) {
    executor.event_classes = enabled_event_classes(settings.current().keyspace_events);
    apply_script_flushes(scripts, previous, settings.current());
  };
}

void GatewayState::deliver(const Message& message, const std::function<bool(uint64_t)>& selects) {
  for (const auto& match : broker.subscriptions.matches(message))
    for (const auto id : match.clients) {
      const auto client = clients.find(id);
      if (client == clients.end() || (selects && !selects(id)) || !broker.accepts(id, message)) continue;
      ++broker.counts.delivered;
      client->second->link.push(message_push(message, match));
    }
}

// Redis clients get ERR both for their own mistakes and for faults such as a damaged record. Alerts must tell them
// apart.
static std::string_view metric_label(const Unit& unit) {
  const auto label = error_label(unit.reply);
  return label == "ERR" && unit.error && unit.error->code != base::Code::invalid ? base::code_name(unit.error->code)
                                                                                 : label;
}

void GatewayState::record(const Caller& caller, const Unit& unit, base::Duration took) {
  if (options.observe) options.observe(unit.name, metric_label(unit), took);
  statistics.record(unit, took, loop.now());
  if (caller.table) field_expirer.notice(*caller.table);
  if (unit.refused) refusals.add(unit, caller.peer, loop.now());
  if (slow_log.threshold.count() > 0 && took >= slow_log.threshold)
    slow_log.add({0, loop.wall_ms(), took, caller.token_id, caller.peer, caller.name}, unit);
  const auto& error = unit.error;
  const bool full = error && (model::is_table_full(*error) ||
                              (is_try_again(*error) && model::phrase::has(error->text, model::phrase::kNoSpace)));
  if (full) short_of_space_until = loop.now() + kSpaceShortage;
  if (unit.wrote || full) {
    // A write that changes nothing may succeed for a reader, whose token could not sweep.
    if (caller.table && caller.table->rights()->may_write()) {
      sweeper.offer(caller.token);
      field_expirer.offer(caller.token);
    }
    const bool short_of_space = loop.now() < short_of_space_until;
    if (short_of_space) sweeper.note({});
    if (unit.left_garbage || short_of_space) {
      sweeper.hurry();
      field_expirer.hurry();
    }
  }
  if (unit.wrote || (error && is_standby(*error))) standby = !unit.wrote;
}

}  // namespace cantle::respgate
