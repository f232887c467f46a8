#include "cmd/zkctl/profile/commands.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include "lib/base/printable.h"
#include "lib/daemon/profile/stored.h"
#include "lib/model/map/redis_format.h"

namespace cantle::zkctl {
namespace {

int print_profile(const Tool& tool, uint32_t number) {
  daemon::print_object(tool.format(), {{"cluster", tool.flags().cluster}, {"profile", daemon::profile_name(number)}});
  return daemon::kExitDone;
}

// Creating a table does not raise the cluster's format for this, because gateways of 0.8.0 may still be in use.
base::Result<std::string> default_redis_format(Tool& tool, uint32_t profile) {
  const std::string wanted(daemon::profile(profile).redis_format);
  if (wanted != model::kRedisFieldTtlsValue) return wanted;
  TRY_ASSIGN(auto* session, tool.coord());
  TRY_ASSIGN(const auto stored, session->get(tool.at().format()));
  TRY_ASSIGN(const auto cluster, coord::parse_format(stored.value));
  return cluster.format >= model::kRedisFieldTtlsClusterFormat ? wanted : model::kRedisSmallWritesValue;
}

base::Status add_redis_defaults(Tool& tool, TableCreateFlags& flags) {
  if ((flags.has_keyspace && flags.keyspace != "hash") || (flags.has_replication && flags.replication != "quorum"))
    return base::fail(base::Code::usage, "--redis creates a quorum hash table; omit --keyspace and --replication");
  flags.keyspace = "hash";
  flags.replication = "quorum";
  flags.has_keyspace = flags.has_replication = true;
  TRY_ASSIGN(const auto format, default_redis_format(tool, flags.profile));
  // A later --option overrides this one.
  flags.options.insert(flags.options.begin(), std::string(model::kRedisFormatOption) + "=" + format);
  return base::ok();
}

// Servers that are down or dead count too, so that an outage never leaves a new table with fewer replicas.
base::Result<uint32_t> fitting_replicas(Tool& tool, const TableCreateFlags& flags) {
  if (!flags.servers.empty()) return static_cast<uint32_t>(split_list(flags.servers).size());
  TRY_ASSIGN(const auto nodes, tool.nodes());
  const auto servers = static_cast<uint32_t>(std::ranges::count_if(
      nodes, [](const auto& node) { return node.second.info && node.second.info->role == coord::Role::partd; }));
  if (servers == 0 || servers >= flags.replicas) return flags.replicas;
  return flags.replication == "quorum" ? 1 : servers;
}

}  // namespace

base::Result<int> profile_show(Tool& tool, const NoFlags&) {
  TRY(tool.cluster());
  TRY_ASSIGN(auto* session, tool.coord());
  TRY(session->sync("/"));
  TRY_ASSIGN(const auto number, daemon::read_profile(*session, tool.at()));
  return print_profile(tool, number);
}

base::Result<int> profile_set(Tool& tool, const ProfileFlags& flags) {
  TRY_ASSIGN(const auto number, daemon::parse_profile(flags.name));
  TRY(tool.cluster());
  TRY_ASSIGN(auto* session, tool.coord());
  TRY_ASSIGN(const auto root, session->get(tool.at().root()));
  TRY(session->settled_set(tool.at().root(), daemon::stored_profile_text(number), root.stat.version));
  return print_profile(tool, number);
}

base::Result<TableCreateFlags> with_table_defaults(Tool& tool, TableCreateFlags flags) {
  const auto& profile = daemon::profile(flags.profile);
  if (flags.redis) TRY(add_redis_defaults(tool, flags));
  if (!flags.has_replication && flags.profile != daemon::kNoProfile) flags.replication = profile.replication;
  if (!flags.has_replicas && profile.fits_replicas) {
    TRY_ASSIGN(flags.replicas, fitting_replicas(tool, flags));
  }
  return flags;
}

void explain_defaults(const Tool& tool, const TableCreateFlags& flags) {
  if (!flags.has_replication && flags.replication == "push")
    print_hint(tool, flags.name + " is a push table; for quorum tables by default, run zkctl profile set 1");
  else if (!flags.has_replicas && flags.servers.empty() && flags.group.empty() && flags.replicas < 3)
    print_hint(tool,
               "with three servers, zkctl table set " + flags.name + " replicas 3 lets the table survive a failure");
}

void print_note(daemon::Format format, const std::string& text) {
  if (format == daemon::Format::json)
    return daemon::print_error("zkctl", {base::Code::exists, "note: " + text}, format);
  std::fprintf(stderr, "zkctl: note: %s\n", base::printable(text).c_str());
}

void print_hint(const Tool& tool, const std::string& text) {
  if (tool.format() != daemon::Format::json && ::isatty(STDERR_FILENO) == 1)
    std::fprintf(stderr, "zkctl: hint: %s\n", text.c_str());
}

}  // namespace cantle::zkctl
