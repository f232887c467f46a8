// INFO, SLOWLOG and LATENCY. A field that has no meaning for a gateway is left out.
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <fstream>

#include "cmd/respgate/commands/discovery.h"
#include "cmd/respgate/commands/dispatch.h"
#include "cmd/respgate/protocol/version.h"
#include "cmd/respgate/server/caller.h"
#include "cmd/respgate/server/prerequisites.h"
#include "lib/common/base/version.h"
#include "lib/common/io/loop.h"

namespace cantle::respgate {

namespace {

std::string two_decimals(double value) {
  std::array<char, 32> text{};
  (void)std::snprintf(text.data(), text.size(), "%.2f", value);
  return text.data();
}

int64_t whole_microseconds(base::Duration duration) { return duration / std::chrono::microseconds(1); }

struct InfoText {
  void text(std::string_view name, std::string_view value) {
    out.append(name).append(":").append(value).append("\r\n");
  }
  void number(std::string_view name, auto value) { text(name, std::to_string(value)); }
  void bytes(const std::string& name, uint64_t value) {
    number(name, value);
    auto scaled = static_cast<double>(value);
    size_t unit = 0;
    for (; scaled >= 1024; ++unit) scaled /= 1024;
    text(name + "_human", (unit == 0 ? std::to_string(value) : two_decimals(scaled)) + "BKMGTPE"[unit]);
  }

  const Caller& caller;
  std::string out{};
};

// Corrects a reading of the gateway's clock by the last sample of the servers'.
base::WallMs to_server_time(const GatewayState& state, base::WallMs local_ms) {
  const auto& resources = state.executor.resources;
  if (!resources.clock_wrong) return local_ms;
  return local_ms + resources.clock.server_ms + base::to_ms(state.loop.now() - resources.clock.received) -
         state.loop.wall_ms();
}

void server_section(const GatewayState& state, InfoText& info) {
  info.text("redis_version", kRedisVersion);
  info.text("redis_mode", info.caller.mode());
  info.text("server_name", "respgate");
  info.text("cantle_version", CANTLE_VERSION);
  if (utsname host{}; ::uname(&host) == 0)
    info.text("os", std::string(host.sysname) + ' ' + host.release + ' ' + host.machine);
  info.number("arch_bits", 8 * sizeof(void*));
  info.number("process_id", ::getpid());
  info.text("run_id", state.run_id);
  info.number("tcp_port", info.caller.port());
  info.number("server_time_usec", to_server_time(state, state.loop.wall_ms()) * 1000);
  const auto uptime = state.loop.now() - state.started;
  info.number("uptime_in_seconds", uptime / std::chrono::seconds(1));
  info.number("uptime_in_days", uptime / std::chrono::hours(24));
}

void clients_section(const GatewayState& state, InfoText& info) {
  info.number("connected_clients", state.clients.size());
  info.number("maxclients", state.options.connections_max);
  info.number("blocked_clients", state.blocker.size());
  info.number("pubsub_clients", state.broker.subscriptions.subscribers());
}

void memory_section(const GatewayState& state, InfoText& info) {
  // redis-cli --stat takes the first field that starts with used_memory.
  for (const auto& [source, name] :
       {std::pair{"RssAnon:", "used_memory"}, {"VmRSS:", "used_memory_rss"}, {"VmHWM:", "used_memory_peak"}}) {
    std::ifstream status("/proc/self/status");
    for (std::string word; status >> word && word != source;) continue;
    if (uint64_t kib = 0; status >> kib) info.bytes(name, kib << 10);
  }
  info.bytes("used_memory_lua", state.scripts.memory_in_use);
  info.bytes("used_memory_scripts", state.scripts.bytes());
  info.bytes("used_memory_page_cache", state.executor.resources.page_cache.bytes());
  info.number("number_of_cached_scripts", state.scripts.size());
  info.bytes("maxmemory", 0);
  info.text("maxmemory_policy", "noeviction");
}

// Every acknowledged write is in a synced log, and nothing is ever saved or loaded separately.
void persistence_section(const GatewayState&, InfoText& info) {
  for (const auto* name :
       {"loading", "rdb_changes_since_last_save", "rdb_bgsave_in_progress", "aof_rewrite_in_progress"})
    info.number(name, 0);
  info.number("aof_enabled", 1);
}

void stats_section(const GatewayState& state, InfoText& info) {
  const auto& stats = state.statistics;
  info.number("total_connections_received", stats.connections);
  info.number("total_commands_processed", stats.commands);
  info.number("instantaneous_ops_per_sec", stats.commands_per_second(state.loop.now()));
  info.number("total_net_input_bytes", stats.bytes_in);
  info.number("total_net_output_bytes", stats.bytes_out);
  info.number("rejected_connections", stats.rejected_connections);
  info.number("evicted_keys", 0);
  info.number("keyspace_hits", stats.hits);
  info.number("keyspace_misses", stats.misses);
  info.number("keyspace_sampled_ratio", state.key_counter.sample().coverage());
  info.number("pubsub_channels", state.broker.subscriptions.index(Subscriptions::channel).size());
  info.number("pubsub_patterns", state.broker.subscriptions.index(Subscriptions::pattern).size());
  info.number("pubsubshard_channels", state.broker.subscriptions.index(Subscriptions::shard).size());
  info.number("tracking_total_keys", state.tracker.keys());
  uint64_t errors = 0;
  for (const auto& entry : stats.errors) errors += entry.second;
  info.number("total_error_replies", errors);
}

// Clients keep this role for up to a minute, and would refuse to write to a Cluster replica that has been promoted.
void replication_section(const GatewayState& state, InfoText& info) {
  const bool is_replica = info.caller.replica || state.standby;
  info.text("role", is_replica ? "slave" : "master");
  if (const auto primary = info.caller.replica ? info.caller.followed_primary() : std::nullopt) {
    info.text("master_host", primary->host);
    info.number("master_port", primary->port);
    info.text("master_link_status", state.membership.cut_off() ? "down" : "up");
  }
  if (is_replica) info.number("slave_read_only", int{state.standby});
  info.number("connected_slaves", 0);
}

void cpu_section(const GatewayState&, InfoText& info) {
  rusage usage{};
  if (::getrusage(RUSAGE_SELF, &usage) != 0) return;
  for (const auto& [name, spent] : {std::pair{"used_cpu_sys", usage.ru_stime}, {"used_cpu_user", usage.ru_utime}})
    info.number(name, static_cast<double>(spent.tv_sec) + static_cast<double>(spent.tv_usec) / 1e6);
}

std::map<std::string_view, Statistics::Calls> calls_by_command(const GatewayState& state) {
  std::map<std::string_view, Statistics::Calls> sorted(state.statistics.calls.begin(), state.statistics.calls.end());
  sorted.erase(Unit().name);
  return sorted;
}

void commands_section(const GatewayState& state, InfoText& info) {
  for (const auto& [name, calls] : calls_by_command(state)) {
    const auto usec = calls.durations.sum_seconds * 1e6;
    info.text("cmdstat_" + std::string(name),
              "calls=" + std::to_string(calls.total) + ",usec=" + std::to_string(static_cast<uint64_t>(usec)) +
                  ",usec_per_call=" + two_decimals(usec / static_cast<double>(calls.total)) + ",rejected_calls=" +
                  std::to_string(calls.rejected) + ",failed_calls=" + std::to_string(calls.failed));
  }
}

void errors_section(const GatewayState& state, InfoText& info) {
  for (const auto& [code, count] : state.statistics.errors)
    info.text("errorstat_" + std::string(code), "count=" + std::to_string(count));
}

void cluster_section(const GatewayState&, InfoText& info) { info.number("cluster_enabled", int{info.caller.cluster}); }

void keyspace_section(const GatewayState& state, InfoText& info) {
  for (const auto& [db, counts] : state.key_counter.sample().counts(to_server_time(state, state.loop.wall_ms())))
    info.text("db" + std::to_string(db), "keys=" + std::to_string(counts.keys) +
                                             ",expires=" + std::to_string(counts.expires) +
                                             ",avg_ttl=" + std::to_string(counts.mean_ttl_ms));
}

void sentinel_section(const GatewayState& state, InfoText& info) {
  const auto view = state.membership.sentinel_view();
  const auto& names = state.options.sentinel_names;
  info.number("sentinel_masters", view.primary ? names.size() : 0);
  for (size_t i = 0; view.primary && i < names.size(); ++i)
    info.text("master" + std::to_string(i),
              "name=" + names[i] + ",status=" + (state.membership.cut_off() ? "sdown" : "ok") +
                  ",address=" + view.primary->address(':') + ",slaves=" + std::to_string(view.replicas.size()) +
                  ",sentinels=" + std::to_string(view.sentinels.size() + 1));
}

bool wants_info_section(const Args& args, std::string_view lower_case_name) {
  const auto asked = [&](std::string_view word) {
    return std::any_of(args.begin() + 1, args.end(), [&](const auto& arg) { return is_word(arg, word); });
  };
  if (asked(lower_case_name) || asked("all") || asked("everything")) return true;
  return (args.size() == 1 || asked("default")) && lower_case_name != "commandstats";
}

Outcome info_command(Caller& caller, const Args& args) {
  using Section = std::pair<const char*, void (*)(const GatewayState&, InfoText&)>;
  static constexpr Section kSentinelSections[] = {{"Server", server_section}, {"Sentinel", sentinel_section}};
  static constexpr Section kSections[] = {{"Server", server_section},     {"Clients", clients_section},
                                          {"Memory", memory_section},     {"Persistence", persistence_section},
                                          {"Stats", stats_section},       {"Replication", replication_section},
                                          {"CPU", cpu_section},           {"Commandstats", commands_section},
                                          {"Errorstats", errors_section}, {"Cluster", cluster_section},
                                          {"Keyspace", keyspace_section}};
  InfoText info{caller};
  for (const auto& [name, fill] : caller.sentinel ? std::span<const Section>(kSentinelSections) : kSections) {
    if (!wants_info_section(args, lower(name))) continue;
    info.out.append(info.out.empty() ? "# " : "\r\n# ").append(name).append("\r\n");
    fill(caller.gateway, info);
  }
  return Reply{.kind = Reply::Kind::verbatim, .text = "txt:" + info.out};
}

Outcome slowlog_get(Caller& caller, const Args& args) {
  if (args.size() > 3) return arity_error("slowlog|get");
  TRY_ASSIGN(const auto count,
             integer_arg(args.size() == 3 ? args[2] : "10", -1, "count should be greater than or equal to -1"));
  auto out = Reply::array();
  for (const auto& entry : caller.gateway.slow_log.entries) {
    if (!caller.manages(entry.token) || std::ssize(out.items) == count) continue;
    // An operator need not be allowed to read the keys.
    const auto words = std::span(entry.words).first(entry.token == caller.token_id ? entry.words.size() : 1);
    out.add(
        Reply::array({Reply::integer(entry.id), Reply::integer(to_server_time(caller.gateway, entry.time_ms) / 1000),
                      Reply::integer(whole_microseconds(entry.took)), Reply::bulks(words), Reply::bulk(entry.peer),
                      Reply::bulk(entry.client_name)}));
  }
  return out;
}

Outcome slowlog_len(Caller& caller, const Args&) {
  return Reply::integer(std::ranges::count_if(caller.gateway.slow_log.entries,
                                              [&](const auto& entry) { return caller.manages(entry.token); }));
}

Outcome slowlog_reset(Caller& caller, const Args&) {
  std::erase_if(caller.gateway.slow_log.entries, [&](const auto& entry) { return caller.manages(entry.token); });
  return Reply::ok();
}

Outcome slowlog_command(Caller& caller, const Args& args) {
  static constexpr SubcommandRow<LocalHandler> kRows[] = {
      {"GET [count]", -2, slowlog_get}, {"LEN", 2, slowlog_len}, {"RESET", 2, slowlog_reset}};
  return dispatch_subcommand(kRows, args, caller, args);
}

Outcome latency_latest(Caller& caller, const Args&) {
  const auto& entries = caller.gateway.slow_log.entries;
  auto out = Reply::array();
  if (!entries.empty())
    out.add(Reply::array(
        {Reply::bulk("command"), Reply::integer(to_server_time(caller.gateway, entries[0].time_ms) / 1000),
         Reply::integer(base::to_ms(entries[0].took)),
         Reply::integer(base::to_ms(std::ranges::max_element(entries, {}, &SlowLog::Entry::took)->took))}));
  return out;
}

Outcome latency_histogram(Caller& caller, const Args& args) {
  std::set<std::string, std::less<>> wanted;
  for (const auto& arg : std::span(args).subspan(2)) wanted.insert(lower(arg));
  auto out = Reply::map();
  for (const auto& [name, calls] : calls_by_command(caller.gateway)) {
    if (!wanted.empty() && !wanted.contains(name)) continue;
    auto buckets = Reply::map();
    for (uint64_t i = 0, sum = 0; i < base::Histogram::kBounds.size(); ++i) {
      sum += calls.durations.counts[i];
      if (calls.durations.counts[i] > 0)
        buckets.add_pair(Reply::integer(whole_microseconds(base::Histogram::kBounds[i])), Reply::integer(sum), false);
    }
    out.add(Reply::bulk(std::string(name)));
    out.add(Reply::map({Reply::bulk("calls"), Reply::integer(calls.total), Reply::bulk("histogram_usec"), buckets}));
  }
  return out;
}

Outcome latency_command(Caller& caller, const Args& args) {
  static constexpr SubcommandRow<LocalHandler> kRows[] = {{"HISTOGRAM [command ...]", -2, latency_histogram},
                                                          {"LATEST", 2, latency_latest}};
  return dispatch_subcommand(kRows, args, caller, args);
}

void refresh_key_counts(const CallerPtr& caller, const std::function<void()>& done) {
  caller->gateway.key_counter.refresh(*caller->table, done);
}

// TIME samples the servers' clock if the last sample is old.
void refresh_clock(const CallerPtr& caller, const std::function<void()>& done) {
  const auto unit = std::make_shared<Unit>(Unit{.steps = {{.command = find_command("time"), .args = {"time"}}}});
  caller->gateway.executor.submit(*caller->table, {unit.get()}, [unit, done] { done(); });
}

Prerequisite before_info(const Caller& caller, const Args& args) {
  if (caller.sentinel) return read_gateways;
  if (wants_info_section(args, "keyspace")) return in_parallel<refresh_access, refresh_key_counts, refresh_clock>;
  if (wants_info_section(args, "replication")) return in_parallel<refresh_access, refresh_clock>;
  return wants_info_section(args, "server") ? refresh_clock : await_earlier_requests;
}

Prerequisite before_latency(const Caller&, const Args& args) {
  return is_word(args[1], "latest") ? refresh_clock : nullptr;
}

Prerequisite before_slowlog(const Caller&, const Args&) { return in_parallel<refresh_access, refresh_clock>; }

}  // namespace

Commands info_commands() {
  return {
      {.name = "info", .arity = -1, .handler = info_command, .prerequisite = before_info},
      {.name = "latency", .arity = -2, .handler = latency_command, .prerequisite = before_latency},
      {.name = "slowlog", .arity = -2, .handler = slowlog_command, .prerequisite = before_slowlog},
  };
}

}  // namespace cantle::respgate
