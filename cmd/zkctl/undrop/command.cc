#include "cmd/zkctl/undrop/command.h"

#include <algorithm>
#include <cstdio>

#include "cmd/zkctl/txn_drain.h"
#include "cmd/zkctl/undrop/copier.h"
#include "cmd/zkctl/undrop/trash.h"
#include "cmd/zkctl/verbs.h"
#include "lib/client/metadata/md_maps.h"
#include "lib/client/transport/connections.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/model/map/operation.h"
#include "lib/common/model/map/table_options.h"
#include "lib/common/model/messages/txn_messages.h"
#include "lib/control/copy/redis_table.h"
#include "lib/control/copy/roles.h"
#include "lib/control/copy/table_fill.h"
#include "lib/control/route/goals.h"

namespace cantle::zkctl::undrop {
namespace {

using base::Code;
using base::fail;

void print_warning(const std::string& text) {
  std::fprintf(stderr, "zkctl: warning: %s\n", base::printable(text).c_str());
}

base::Status check_coverage(const std::vector<Range>& ranges, const Trashed& trashed, const model::Metadata& dropped,
                            bool accept_loss) {
  if (const auto range = std::ranges::find_if(ranges, &Range::unapplied); range != ranges.end()) {
    const auto text =
        "the last writes and transactions before the drop may be missing, because replicas had not applied them; the "
        "first such key range is " +
        model::key_mapping(dropped).describe(range->interval);
    if (!accept_loss) return fail(daemon::unsafe(text, "--accept-loss"));
    print_warning(text);
  }
  const auto& worst = *std::ranges::max_element(ranges, {}, &Range::coverage);
  if (worst.coverage == Coverage::all) return base::ok();
  const char* problem = worst.coverage == Coverage::none       ? "no replica, so its records are lost"
                        : worst.coverage == Coverage::outdated ? "only outdated or damaged replicas, so records may "
                                                                 "be missing or old, and deleted ones may return"
                        : worst.coverage == Coverage::minority ? "no majority of the replicas, so acknowledged writes "
                                                                 "may be missing"
                        : dropped.replication == model::Replication::push
                            ? "only a majority of the replicas, so writes at level one may be missing"
                            : "only a majority of the replicas, so the last writes before the drop may be missing";
  const auto others = std::ranges::count(ranges, worst.coverage, &Range::coverage) - 1;
  const auto text = "for the key range " + model::key_mapping(dropped).describe(worst.interval) +
                    (others > 0 ? " and " + std::to_string(others) + " more" : "") + ", the trash has " + problem +
                    (trashed.silent.empty() ? "" : "; no answer from " + trashed.silent);
  const bool only_level_one = worst.coverage == Coverage::majority && dropped.replication == model::Replication::push;
  if (!only_level_one && !accept_loss) return fail(daemon::unsafe(text, "--accept-loss"));
  print_warning(text);
  return base::ok();
}

TableCreateFlags creation_flags(const UndropFlags& flags, const model::Metadata& dropped,
                                const std::vector<Range>& ranges) {
  TableCreateFlags create;
  create.name = flags.as.empty() ? dropped.name : flags.as;
  create.keyspace = to_string(dropped.keyspace);
  create.replication = to_string(dropped.replication);
  create.replicas = flags.replicas != 0 ? flags.replicas : dropped.replicas;
  create.has_keyspace = true;
  create.has_replicas = flags.replicas != 0;
  create.timeout = flags.timeout;
  for (const auto& [name, value] : dropped.options) {
    if (name == route::kGroupOption) create.group = value;
    if (name != route::kGroupOption && name != route::kGroupRankOption &&
        model::is_inherited(name, model::OptionInheritance::restore))
      create.stored_options[name] = value;
  }
  auto& boundaries = create.boundaries.emplace();
  const size_t step = (ranges.size() - 1) / model::kPartitionsAtCreation + 1;
  for (size_t i = step; i < ranges.size(); i += step) boundaries.push_back(ranges[i].interval.begin);
  return create;
}

base::Status create_target(Tool& tool, TableCreateFlags create, const client::FillCreation& creation) {
  for (const auto& [name, value] : creation.options) create.stored_options[name] = value;
  auto created = create_quietly(tool, create, creation.operations);
  if (created) return created;
  const auto code = created.error().code;
  if (code == Code::exists) return fail(code, created.error().text + "; choose another name with --as");
  if (create.group.empty() || (code != Code::conflict && code != Code::invalid)) return created;
  print_warning("restoring without a group: " + created.error().text);
  create.group.clear();
  return create_quietly(tool, create, creation.operations);
}

base::Status require_free_name(Tool& tool, const std::string& name) {
  const auto table = tool.table(name);
  if (!table) return table.error().code == Code::no_such_table ? base::ok() : fail(table.error());
  if (table->config && table->config->dropped) return base::ok();
  return fail(Code::exists, "table " + name + " already exists; choose another name with --as");
}

base::Result<Unfinished> find_unfinished(Copier& copier, const model::Metadata& dropped,
                                         const std::vector<Range>& ranges) {
  if (dropped.replication != model::Replication::quorum) return Unfinished{};
  std::vector<TrashedEntry> entries;
  for (const auto& range : ranges) TRY(copier.read_entries(range, entries));
  return resolve_entries(dropped.table, entries);
}

base::Status check_unfinished(Tool& tool, const Unfinished& unfinished, const model::Metadata& dropped,
                              bool accept_loss) {
  LockNames names(tool);
  for (const auto& decision : unfinished.partial)
    for (const auto& lock : decision.entry.locks)
      print_warning("transaction " + to_string(decision.entry.attempt) +
                    " has committed, and may have lost its write to " + names.describe(lock));
  for (const auto& [key, lock] : unfinished.unresolved)
    print_warning("transaction " + to_string(lock.attempt) + " may have committed in table " + lock.home.table +
                  ", but its " +
                  (lock.op == model::Op::del ? "delete of" : "put of " + base::excerpt(lock.value) + " to") + " key '" +
                  base::escape(model::key_mapping(dropped).user_key(key)) + "' is not restored");
  if (unfinished.unresolved.empty() || accept_loss) return base::ok();
  return fail(
      daemon::unsafe("table " + dropped.name +
                         " had transactions whose outcome is no longer known, so their writes cannot be restored",
                     "--accept-loss"));
}

base::Status read_records(Copier& copier, const std::vector<Range>& ranges, const Unfinished& unfinished,
                          const client::RecordSink& sink) {
  const auto unless_replaced = [&](const client::RecordView& record) {
    return unfinished.committed.contains(record.key) ? base::ok() : sink(record);
  };
  for (const auto& range : ranges) TRY(copier.copy(range, unless_replaced));
  for (const auto& [key, lock] : unfinished.committed)
    if (lock.op != model::Op::del) TRY(sink({key, lock.value, lock.expires_ms}));
  return base::ok();
}

client::FillSource describe_source(Tool& tool, const model::Metadata& dropped, const TableCreateFlags& create,
                                   bool accept_loss) {
  // An earlier run may have read other replicas. Its records are kept only if the trash may have lost them since.
  client::FillSource source{.table = create.name,
                            .identity = {.source = base::crc32c(dropped.table.view())},
                            .timeline = model::timeline_of(dropped),
                            .mapping = &model::key_mapping(dropped),
                            .resume = accept_loss ? client::FillResume::overwrite : client::FillResume::clear,
                            .limits = {.bytes = size_t{512} << 10, .records = 4096, .in_flight = 1}};
  source.check = [&tool, name = create.name] { return require_free_name(tool, name); };
  source.create = [&tool, create](const client::FillCreation& creation) {
    return create_target(tool, create, creation);
  };
  if (const auto marker = client::restore_marker(dropped.options); marker && marker->records < client::fill::kFilled) {
    source.incomplete = model::RestoreMarker{marker->time_ms, marker->source, 0};
    print_warning(
        "the table was incomplete when it was dropped, and stays closed; repeat its restore, or run zkctl table set " +
        create.name + " restoring --default");
  }
  return source;
}

using FillStep = std::function<base::Status(client::Client&, client::TableFill&)>;

base::Status with_fill(Tool& tool, base::Duration timeout, const FillStep& step) {
  TRY_ASSIGN(auto* session, tool.coord());
  TRY_ASSIGN(auto* md, tool.md());
  TRY_ASSIGN(auto* servers, tool.servers());
  client::MdMaps maps(*md);
  client::Client client(tool.loop(), *servers, maps, {.identity = tool.identity(), .retry = {}});
  client.connections().allow_reserved(true);
  client::TableFill fill(*session, *md, client, timeout, [](Code, const std::string& text) {
    std::fprintf(stderr, "zkctl: %s\n", base::printable(text).c_str());
  });
  return step(client, fill);
}

}  // namespace

base::Status accept_incomplete(Tool& tool, const std::string& table, base::Duration timeout) {
  return with_fill(tool, timeout, [&](client::Client&, client::TableFill& fill) { return fill.accept(table); });
}

base::Result<int> table_undrop(Tool& tool, const UndropFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  if (const auto valid = model::validate_table_name(flags.as); !valid && !flags.as.empty())
    return fail(Code::usage, "--as: " + valid.error().text);
  TRY_ASSIGN(const auto trashed, find_in_trash(tool, flags.table, timeout));
  if (!trashed.table.definition)
    return fail(Code::invalid, "the definition of table " + trashed.table.name +
                                   " was not recorded at the drop; restore a backup with partc restore");
  auto dropped = *trashed.table.definition;
  dropped.name = trashed.table.name;
  dropped.table = trashed.uuid;
  const auto ranges = choose_sources(trashed.table, trashed.replicas);
  TRY(check_coverage(ranges, trashed, dropped, flags.accept_loss));
  if (!trashed.crowded.empty() && !flags.force)
    return fail(daemon::unsafe("a second copy may not fit on " + trashed.crowded +
                                   ", and a server deletes its trash when its disk fills up; free some space",
                               "--force"));

  const auto create = creation_flags(flags, dropped, ranges);
  const auto copy = [&](client::Client& client, client::TableFill& fill) -> base::Status {
    TRY(client::require_roles(client, {.reads = {dropped.name}}, timeout));
    Copier copier(tool, client, dropped, timeout);
    TRY_ASSIGN(const auto unfinished, find_unfinished(copier, dropped, ranges));
    TRY(check_unfinished(tool, unfinished, dropped, flags.accept_loss));
    auto source = describe_source(tool, dropped, create, flags.accept_loss);
    source.read = [&](const client::RecordSink& sink) { return read_records(copier, ranges, unfinished, sink); };
    TRY_ASSIGN(const auto counts, fill.run({source}));
    if (flags.accept_loss && client::has_redis_pages(dropped))
      std::fprintf(stderr, "zkctl: %s\n", client::RedisTable{client, create.name, timeout}.mark_unchecked().c_str());
    daemon::print_object(tool.format(), {{"table", create.name},
                                         {"from", to_string(trashed.uuid)},
                                         {"records", counts.front().records},
                                         {"expired", counts.front().expired},
                                         {"unresolved", unfinished.unresolved.size()}});
    return base::ok();
  };
  TRY(with_fill(tool, timeout, copy));
  return daemon::kExitDone;
}

void add_undrop_verb(cli::App& app, Verbs& verbs, UndropFlags& f) {
  auto* sub = verbs.add(app.get_subcommand("table"), "undrop", "Restore a dropped table from the servers' trash", f,
                        table_undrop);
  sub->add_option("table", f.table, "Name or UUID, as in zkctl trash list")->required();
  sub->add_option("--as", f.as, "Name of the restored table; default: its old name");
  sub->add_option("--replicas", f.replicas, "Replicas per partition; default: as before")->check(cli::Range(1, 9));
  sub->add_flag("--accept-loss", f.accept_loss, "Restore what is left, even if records may be missing or outdated");
  sub->add_flag("--force", f.force, "Proceed even if a server may lack the space for a second copy");
  sub->add_option("--timeout", f.timeout, "Time limit for each step and request")->capture_default_str();
  sub->footer("Keep clients away from the table until this succeeds.\nexample: zkctl table undrop orders");
}

}  // namespace cantle::zkctl::undrop
