// Settings, replication and other small server commands.
#include <algorithm>

#include "cmd/respgate/changes/keyspace_events.h"
#include "cmd/respgate/commands/discovery.h"
#include "cmd/respgate/commands/dispatch.h"
#include "cmd/respgate/server/prerequisites.h"
#include "cmd/respgate/shared/records.h"
#include "cmd/respgate/txn/workspace.h"
#include "lib/gateway/table_rights.h"

namespace cantle::respgate {

namespace {

std::map<std::string, std::string> config_of(const Caller& caller) {
  const auto& state = caller.gateway;
  const auto slow_us = base::to_ms(state.slow_log.threshold) * 1000;
  const auto* read_only = caller.replica && !state.standby ? "no" : "yes";
  return {{"appendfsync", "always"},
          {"appendonly", "yes"},
          {"cluster-enabled", caller.cluster ? "yes" : "no"},
          {"databases", std::to_string(kDatabases)},
          {"maxclients", std::to_string(state.options.connections_max)},
          {"maxmemory", "0"},
          {"maxmemory-clients", std::to_string(state.options.buffered_bytes_max)},
          {"maxmemory-policy", "noeviction"},
          {"notify-keyspace-events", state.settings.current().keyspace_events},
          {"port", std::to_string(caller.port())},
          {"proto-max-bulk-len", std::to_string(kRequestBytesMax)},
          {"replica-read-only", read_only},
          {"save", ""},
          {"slave-read-only", read_only},
          {"slowlog-log-slower-than", std::to_string(slow_us > 0 ? slow_us : -1)},
          {"slowlog-max-len", std::to_string(SlowLog::kEntriesMax)},
          {"timeout", std::to_string(base::to_ms(state.options.idle_timeout) / 1000)}};
}

Outcome config_get(Caller& caller, const Args& args) {
  for (const auto& pattern : args) TRY(check_pattern(pattern));
  auto out = Reply::map();
  for (const auto& setting : config_of(caller))
    if (std::any_of(args.begin() + 2, args.end(), [&](const auto& p) { return glob_matches(lower(p), setting.first); }))
      out.add_pair(Reply::bulk(setting.first), Reply::bulk(setting.second), false);
  return out;
}

// It answers when no gateway can still be using the previous value.
void store_event_classes(const CallerPtr& caller, const std::string& classes, const Respond& done) {
  const auto store = [classes](View& view) {
    auto settings = decode_shared<Settings>(view.internal(kSettingsRecord));
    if (std::exchange(settings.keyspace_events, classes) == classes) return Reply::integer(0);
    view.put_internal(kSettingsRecord, wire::encode(settings));
    return Reply::integer(1);
  };
  transact_shared(caller->gateway.executor, *caller->table, store, [caller, done](const Outcome& changed) {
    if (!changed) return done(changed);
    caller->table->client().after(changed->number * kSettingsLease, [caller, done] {
      caller->gateway.settings.reload(*caller->table, [done] { done(Reply::ok()); });
    });
  });
}

Outcome config_set(Caller& caller, const Args& args) {
  if (args.size() % 2 != 0) return syntax_error();
  const auto config = config_of(caller);
  std::optional<std::string> classes;
  for (size_t i = 2; i < args.size(); i += 2) {
    const auto current = config.find(lower(args[i]));
    if (is_word(args[i], "notify-keyspace-events")) {
      TRY_ASSIGN(classes, canonical_event_classes(args[i + 1]));
    } else if (current == config.end() || !is_word(args[i + 1], current->second)) {
      return refuse("Unknown option or number of arguments for CONFIG SET - '" + args[i].substr(0, 128) + "'" +
                    (current == config.end() ? "" : "; it cannot be changed from '" + current->second + "'"));
    }
  }
  if (classes)
    caller.followups.emplace_back(
        [value = *classes](const CallerPtr& self, const Respond& done) { store_event_classes(self, value, done); });
  return Reply::ok();
}

Outcome config_resetstat(Caller& caller, const Args&) {
  if (!caller.is_operator) return base::fail(base::Code::denied, "NOPERM CONFIG RESETSTAT requires the operator role");
  caller.gateway.statistics = Statistics();
  return Reply::ok();
}

Outcome config_command(Caller& caller, const Args& args) {
  static constexpr SubcommandRow<LocalHandler> kRows[] = {{"GET pattern [pattern ...]", -3, config_get},
                                                          {"RESETSTAT", 2, config_resetstat},
                                                          {"SET name value [name value ...]", -4, config_set}};
  return dispatch_subcommand(kRows, args, caller, args);
}

// A standby's gateway knows neither the primary's address nor the state of the mirror.
Outcome role_command(Caller& caller, const Args&) {
  if (caller.sentinel)
    return Reply::array({Reply::bulk("sentinel"), Reply::bulks(caller.gateway.options.sentinel_names)});
  if (const auto primary = caller.followed_primary())
    return Reply::array({Reply::bulk("slave"), Reply::bulk(primary->host), Reply::integer(primary->port),
                         Reply::bulk("connected"), Reply::integer(0)});
  if (!caller.reports_replica()) return Reply::array({Reply::bulk("master"), Reply::integer(0), Reply::array()});
  return Reply::array(
      {Reply::bulk("slave"), Reply::bulk(""), Reply::integer(0), Reply::bulk("unknown"), Reply::integer(-1)});
}

// Acknowledged writes are already on a majority, so this counts the followers of the smallest one.
Reply durable_followers(const Caller& caller) {
  const auto map = caller.table->client().map_in_hand(caller.table->name());
  int64_t replicas = map->replicas;
  for (const auto& partition : map->partitions)
    replicas = std::min<int64_t>(
        replicas, std::ranges::count_if(partition.assignments, model::answers_reads, &model::Assignment::state));
  return Reply::integer(replicas / 2);
}

Outcome wait_for_replicas(Caller& caller, const Args& args) {
  TRY(integer_arg(args[1]));
  TRY(timeout_ms_arg(args[2]));
  return durable_followers(caller);
}

// The leader and those followers have also synced their logs.
Outcome wait_for_logs(Caller& caller, const Args& args) {
  TRY_ASSIGN(const auto local, integer_arg(args[1]));
  if (local < 0 || local > 1) return refuse("value is out of range, value must between 0 and 1");
  TRY(count_arg(args[2]));
  TRY(timeout_ms_arg(args[3]));
  return Reply::array({Reply::integer(1), durable_followers(caller)});
}

Outcome stored_size_of_key(const Call& call) {
  for (size_t i = 3; i < call.args.size(); i += 2) {
    if (!is_word(call.args[i], "samples") || i + 1 == call.args.size()) return syntax_error();
    TRY_ASSIGN(const auto samples, integer_arg(call.args[i + 1]));
    if (samples < 0) return syntax_error();
  }
  const auto* entry = call.view.entry(call.args[2]);
  return entry == nullptr ? Reply::null() : Reply::integer(call.args[2].size() + stored_bytes(entry->value));
}

std::vector<size_t> memory_keys(const Args& args) {
  return args.size() > 2 && is_word(args[1], "usage") ? std::vector<size_t>{2} : std::vector<size_t>();
}

Outcome memory_command(const Call& call) {
  static constexpr SubcommandRow<DataHandler> kRows[] = {{"USAGE key [SAMPLES count]", -3, stored_size_of_key}};
  return dispatch_subcommand(kRows, call.args, call);
}

int64_t reported_time_ms(const Call& call) { return call.view.now_ms + call.view.workspace.clock_offset_ms(); }

Outcome current_time(const Call& call) {
  const auto ms = reported_time_ms(call);
  return Reply::bulks(Args{std::to_string(ms / 1000), std::to_string(ms % 1000 * 1000)});
}

Outcome last_save(const Call& call) { return Reply::integer(reported_time_ms(call) / 1000); }

void reload_settings(const CallerPtr& caller, const std::function<void()>& done) {
  caller->gateway.settings.reload(*caller->table, done);
}

Prerequisite before_config(const Caller& caller, const Args& args) {
  if (is_word(args[1], "resetstat")) return refresh_access;
  if (is_word(args[1], "set")) return await_earlier_requests;
  const bool reader = caller.table && caller.table->rights()->allows(gateway::TableRights::Need::reader);
  return reader && is_word(args[1], "get") ? reload_settings : nullptr;
}

Prerequisite before_role(const Caller& caller, const Args&) {
  return caller.sentinel || caller.replica || caller.cluster_replica ? read_gateways : refresh_access;
}
Prerequisite before_wait(const Caller&, const Args&) { return await_earlier_requests; }

}  // namespace

Commands server_commands() {
  return {
      {.name = "config", .arity = -2, .handler = config_command, .prerequisite = before_config},
      {"lastsave", 1, 0, kNoKeys, last_save},
      {"memory", -2, kRead, {.find = memory_keys}, memory_command},
      {.name = "role", .arity = 1, .handler = role_command, .prerequisite = before_role},
      {"time", 1, 0, kNoKeys, current_time},
      {.name = "wait", .arity = 3, .handler = wait_for_replicas, .prerequisite = before_wait},
      {.name = "waitaof", .arity = 4, .handler = wait_for_logs, .prerequisite = before_wait},
  };
}

}  // namespace cantle::respgate
