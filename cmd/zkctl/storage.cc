#include "cmd/zkctl/storage.h"

#include <algorithm>
#include <set>

#include "cmd/zkctl/poll.h"
#include "lib/common/coord/format_survey.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/exit.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/messages/storage_messages.h"
#include "lib/common/wire/codec.h"

namespace cantle::zkctl {
namespace {

using base::Code;
using base::fail;
using model::ServerId;
using model::StorageUsage;

constexpr base::Duration kStorageCallTimeout = std::chrono::seconds(30), kStoragePoll = std::chrono::milliseconds(200);

// The servers and tables that the flags select, and the command's deadline.
class StorageCommand {
 public:
  // When a name also selects the dropped tables that had it.
  enum class Dropped : uint8_t { never, unless_live, always };

  static base::Result<StorageCommand> start(Tool& tool, const StorageFlags& flags, Dropped dropped = Dropped::never) {
    TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
    StorageCommand command(tool, tool.loop().refresh_now() + timeout);
    TRY_ASSIGN(const auto tables, tool.tables());
    for (const auto& entry : tables) {
      if (!entry.config) continue;
      command.names_[entry.config->table_uuid] = entry.name;
      if (entry.name == flags.table && !entry.config->dropped) command.tables_.insert(entry.config->table_uuid);
    }
    // Purging the trash of a table must not end the chance to undrop its predecessors.
    if (dropped == Dropped::always || (dropped == Dropped::unless_live && command.tables_.empty()))
      TRY(command.add_dropped(flags.table));
    if (!flags.table.empty() && command.tables_.empty()) {
      const auto uuid = model::parse_id<model::TableUuid>(flags.table);
      if (!uuid || uuid->none())
        return fail(Code::no_such_table,
                    "table " + flags.table + " does not exist; see zkctl table list and zkctl trash list");
      command.tables_.insert(*uuid);
    }
    TRY_ASSIGN(const auto nodes, tool.nodes());
    for (const auto& [id, node] : nodes)
      if (node.info && node.info->role == coord::Role::partd &&
          (flags.server.empty() ? !node.info->dead : id.name == flags.server))
        command.servers_.push_back(id);
    if (!flags.server.empty() && command.servers_.empty())
      return fail(Code::not_found, "no partition server " + flags.server + "; see zkctl node list");
    return command;
  }

  bool selects_all() const { return tables_.empty(); }
  bool is_dropped(const model::TableUuid& table) const { return dropped_.contains(table); }
  std::string name_of(const model::TableUuid& table) const {
    return names_.contains(table) ? names_.at(table) : to_string(table);
  }

  // A server that fails does not stop the others.
  base::Result<int> each_server(const std::function<base::Status(const ServerId&)>& each) const {
    std::optional<base::Error> failed;
    for (const auto& server : servers_) {
      auto status = each(server);
      if (status) continue;
      if (status.error().code == Code::cancelled && tool_.interrupted())
        return fail(std::move(status).error().wrap("server " + server.name));
      const auto error = std::move(status).error().wrap("server " + server.name);
      failed = failed ? base::Error(failed->code, failed->text + "; " + error.text) : error;
    }
    if (failed) return fail(*failed);
    return daemon::kExitDone;
  }

  // The reply, without the tables that were not selected.
  base::Result<StorageUsage> ask(const ServerId& server, std::string_view method = kRpc.storage_usage,
                                 const model::PurgeRequest& request = {}) const {
    const auto left = std::clamp<base::Duration>(deadline_ - tool_.loop().refresh_now(), std::chrono::seconds(1),
                                                 kStorageCallTimeout);
    TRY_ASSIGN(auto nodes, tool_.nodes());
    if (!nodes[server].live()) return fail(Code::unavailable, server.name + " is not registered");
    std::map<ServerId, base::Result<StorageUsage>> replies;
    Poll poll(tool_, left);
    poll.ask(nodes[server], method, wire::encode(request), replies);
    poll.wait([this] { return tool_.interrupted(); });
    if (tool_.interrupted()) return fail(detached());
    TRY_ASSIGN(auto usage, std::move(replies.at(server)));
    if (selects_all()) return usage;
    for (auto* list : {&usage.tables, &usage.trash})
      std::erase_if(*list, [&](const model::TableUsage& t) { return !tables_.contains(t.table); });
    usage.files.clear();
    return usage;
  }

  base::Status pause(const std::string& work) const {
    if (tool_.loop().refresh_now() >= deadline_)
      return fail(Code::cancelled, work + " did not finish within --timeout; it continues in the background");
    tool_.pause(kStoragePoll);
    return tool_.interrupted() ? fail(detached()) : base::ok();
  }

 private:
  static base::Error detached() {
    return {Code::cancelled, "detached; work that has started continues; run this command again to finish"};
  }

  StorageCommand(Tool& tool, base::Instant deadline) : tool_(tool), deadline_(deadline) {}

  base::Status add_dropped(const std::string& selected) {
    TRY_ASSIGN(const auto values, client::read_children(tool_.session(), tool_.at().dropped()));
    for (const auto& [id, text] : values) {
      const auto uuid = model::parse_id<model::TableUuid>(id);
      const auto table = coord::parse_dropped(text);
      if (!uuid || !table) continue;
      names_[*uuid] = table->table;
      dropped_.insert(*uuid);
      if (table->table == selected) tables_.insert(*uuid);
    }
    return base::ok();
  }

  Tool& tool_;
  base::Instant deadline_;
  std::set<model::TableUuid> tables_;  // empty: all
  std::set<model::TableUuid> dropped_;
  std::map<model::TableUuid, std::string> names_;
  std::vector<ServerId> servers_;
};

base::Status raise_cluster_format(Tool& tool) {
  TRY_ASSIGN(const auto cluster, tool.cluster());
  TRY(coord::check_can_join(cluster));
  if (cluster.format == model::kFormatMax) return base::ok();
  const auto raised = std::make_shared<std::optional<base::Status>>();
  coord::raise_format(tool.session().session(), tool.at(), model::kFormatMax, coord::check_format,
                      [raised](base::Status status) { raised->emplace(std::move(status)); });
  if (!tool.loop().run_for(kStorageCallTimeout, [&] { return raised->has_value(); }))
    return fail(Code::unavailable, "the coordination service does not answer");
  return **raised;
}

}  // namespace

base::Result<int> table_size(Tool& tool, const StorageFlags& flags) {
  TRY_ASSIGN(const auto command, StorageCommand::start(tool, flags));
  std::map<std::pair<std::string, std::string>, model::TableUsage> rows;
  auto status = command.each_server([&](const ServerId& server) -> base::Status {
    TRY_ASSIGN(const auto usage, command.ask(server));
    for (const auto& t : usage.tables) rows[{command.name_of(t.table), server.name}] = t;
    return base::ok();
  });
  daemon::Printer out(tool.format(), {"table", "server", "replicas", "records", "tombstones", "bytes", "exact"});
  for (const auto& [key, t] : rows)
    out.row({key.first, key.second, t.replicas, t.records, t.tombstones, t.bytes, t.exact});
  return status;
}

base::Result<int> trash_list(Tool& tool, const StorageFlags& flags) {
  TRY_ASSIGN(const auto command, StorageCommand::start(tool, flags, StorageCommand::Dropped::always));
  daemon::Printer out(tool.format(), {"name", "server", "kind", "count", "bytes", "expires_in_s", "dropped", "uuid"});
  return command.each_server([&](const ServerId& server) -> base::Status {
    TRY_ASSIGN(const auto usage, command.ask(server));
    const uint64_t now_ms = tool.loop().wall_ms();
    for (const auto& t : usage.trash)
      out.row({command.name_of(t.table), server.name, "replica", t.replicas, t.bytes,
               (std::max(t.expires_ms, now_ms) - now_ms) / 1000, command.is_dropped(t.table), to_string(t.table)});
    for (const auto& f : usage.files)
      out.row({f.path, server.name, f.kind, f.files, f.bytes, daemon::Missing{}, daemon::Missing{}, daemon::Missing{}});
    return base::ok();
  });
}

base::Result<int> trash_purge(Tool& tool, const StorageFlags& flags) {
  if (!flags.accept_loss) return fail(daemon::unsafe("purging deletes the trash permanently", "--accept-loss"));
  TRY_ASSIGN(const auto command, StorageCommand::start(tool, flags, StorageCommand::Dropped::unless_live));
  daemon::Printer out(tool.format(), {"server", "purged_bytes"});
  return command.each_server([&](const ServerId& server) -> base::Status {
    TRY_ASSIGN(auto usage, command.ask(server));
    uint64_t bytes = 0;
    for (const auto& t : usage.trash) bytes += t.bytes;
    for (const auto& f : usage.files) bytes += f.bytes;
    while (!usage.trash.empty() || !usage.files.empty() || usage.freeing) {
      if (command.selects_all())
        TRY(command.ask(server, kRpc.storage_purge, {{}, true}));
      else
        for (const auto& t : usage.trash) TRY(command.ask(server, kRpc.storage_purge, {t.table, true}));
      TRY(command.pause("the purge"));
      TRY_ASSIGN(usage, command.ask(server));
    }
    out.row({server.name, bytes});
    return base::ok();
  });
}

base::Result<int> node_compact(Tool& tool, const StorageFlags& flags) {
  TRY_ASSIGN(const auto command, StorageCommand::start(tool, flags));
  daemon::Printer out(tool.format(), {"server", "bytes_before", "bytes_after"});
  return command.each_server([&](const ServerId& server) -> base::Status {
    TRY_ASSIGN(auto usage, command.ask(server, kRpc.storage_compact));
    const uint64_t before = usage.index_disk_bytes;
    while (usage.compacting) {
      TRY(command.pause("the compaction"));
      TRY_ASSIGN(usage, command.ask(server));
    }
    if (!usage.compact_error.empty()) return fail(Code::io_error, usage.compact_error);
    out.row({server.name, before, usage.index_disk_bytes});
    return base::ok();
  });
}

base::Result<int> upgrade(Tool& tool, const StorageFlags& flags) {
  TRY_ASSIGN(const auto command, StorageCommand::start(tool, flags));
  auto raised = raise_cluster_format(tool);
  while (!raised && raised.error().code == Code::unavailable && command.pause("")) raised = raise_cluster_format(tool);
  if (!raised && tool.interrupted())
    return fail(Code::cancelled, "detached before the cluster format was raised: " + raised.error().text);
  TRY(raised);
  daemon::Printer out(tool.format(), {"server", "format"});
  auto migrated = command.each_server([&](const ServerId& server) -> base::Status {
    TRY_ASSIGN(auto usage, command.ask(server));
    while (!usage.checksummed || usage.format < model::kFormatMax) {
      TRY(command.pause("the index migration"));
      TRY_ASSIGN(usage, command.ask(server));
    }
    out.row({server.name, model::kFormatMax});
    return base::ok();
  });
  return migrated
             ? migrated
             : fail(std::move(migrated).error().wrap("the cluster format is raised, but not every index is migrated"));
}

void add_storage_verbs(cli::App& app, Verbs& verbs, StorageFlags& f) {
  auto* size =
      verbs.add(app.get_subcommand("table"), "size", "Show the size of each table on each server", f, table_size);
  size->footer("example: zkctl table size orders");
  auto* trash = app.add_subcommand("trash", "Dropped replicas and discarded files: list, purge");
  trash->require_subcommand(1);
  auto* list = verbs.add(trash, "list", "List the trash of the partition servers", f, trash_list);
  list->footer("example: zkctl trash list --server p1");
  auto* purge = verbs.add(trash, "purge", "Delete the trash now", f, trash_purge);
  purge->add_flag("--accept-loss", f.accept_loss, "Confirm that the trash will be deleted permanently");
  purge->footer("example: zkctl trash purge --accept-loss");
  for (auto* sub : {size, list, purge}) {
    sub->add_option("table", f.table, "Only this table (name or UUID)");
    sub->add_option("--server", f.server, "Only this partition server");
  }
  auto* compact =
      verbs.add(app.get_subcommand("node"), "compact", "Return free index space to the file system", f, node_compact);
  compact->add_option("id", f.server, "Partition server; default: all, one at a time");
  compact->footer("example: zkctl node compact p1");
  auto* raise =
      verbs.add(&app, "upgrade", "Raise the cluster format and wait for migrations; cannot be undone", f, upgrade);
  raise->footer("example: zkctl upgrade --timeout 1h");
  for (auto* sub : {size, list, purge, compact, raise}) add_timeout(sub, f.timeout);
}

}  // namespace cantle::zkctl
