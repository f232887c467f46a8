#include "cmd/zkctl/undrop/command.h"

#include <algorithm>
#include <cstdio>

#include <map>
#include <span>
#include <string>
#include <utility>
#include <vector>
#include "cmd/zkctl/poll.h"
#include "cmd/zkctl/tool.h"
#include "cmd/zkctl/txn_drain.h"
#include "cmd/zkctl/undrop/sources.h"
#include "cmd/zkctl/undrop/unfinished.h"
#include "cmd/zkctl/verbs.h"
#include "lib/client/await.h"
#include "lib/client/client.h"
#include "lib/client/metadata/md_maps.h"
#include "lib/client/transport/connections.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/map/operation.h"
#include "lib/common/model/map/table_options.h"
#include "lib/common/model/messages/storage_messages.h"
#include "lib/common/model/messages/txn_messages.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"
#include "lib/control/copy/record_stream.h"
#include "lib/control/copy/redis_table.h"
#include "lib/control/copy/roles.h"
#include "lib/control/copy/table_fill.h"
#include "lib/control/route/goals.h"

namespace cantle::zkctl::undrop {
namespace {

using base::Code;
using base::fail;

// Copier: reads key ranges from the trash, one page at a time.
class Copier {
 public:
  // `dropped` has the name, UUID, keyspace and options of the dropped table. `timeout` applies to each request.
  Copier(Tool& tool, client::Client& client, const model::Metadata& dropped, base::Duration timeout)
      : tool_(tool), client_(client), dropped_(dropped), timeout_(timeout) {}

  // Adds the range's locks and decisions.
  base::Status read_entries(const Range& range, std::vector<TrashedEntry>& entries);
  // Passes the live records to `sink`.
  base::Status copy(Range range, const client::RecordSink& sink);

 private:
  base::Result<model::TrashReadReply> read(const Source& source, model::TrashReadRequest request);
  base::Status entries_of(const Source& source, const model::Interval& interval, std::vector<TrashedEntry>& entries);
  struct Page {
    std::vector<model::TrashReadReply> replies{};
    std::string next{};  // empty: the range is complete
  };
  // Removes the sources that cannot be read from `range`, as long as enough remain.
  base::Result<Page> read_page(Range& range);

  Tool& tool_;
  client::Client& client_;
  const model::Metadata& dropped_;
  const base::Duration timeout_;
};

constexpr base::Duration kCopySlack = std::chrono::seconds(5);  // each request ends at its own deadline

class TrashCursor {
 public:
  explicit TrashCursor(const model::TrashReadReply& reply) : rest_(reply.records) {}

  const client::RecordView* record() const { return record_ ? &*record_ : nullptr; }
  // Moves to the first or next record.
  base::Status next() {
    record_.reset();
    if (rest_.empty()) return base::ok();
    const auto& row = rest_.front();
    record_ = client::RecordView{row.key, row.value, row.expires_ms, row.version};
    if (row.deleted) record_->value.reset();
    rest_ = rest_.subspan(1);
    return base::ok();
  }

 private:
  std::span<const model::TrashedRecord> rest_;
  std::optional<client::RecordView> record_;
};

base::Result<model::TrashReadReply> Copier::read(const Source& source, model::TrashReadRequest request) {
  request.table = dropped_.name;
  request.table_uuid = dropped_.table;
  request.partition = source.replica.partition;
  request.assignment = source.replica.assignment;
  auto page = client::await<model::TrashReadReply>(tool_.loop(), timeout_ + kCopySlack, [&](const auto& done) {
    rpc::call(client_, source.server, kRpc.trash_read, request, timeout_, done);
  });
  if (page) return page;
  if (page.error().code == base::Code::outcome_unknown) page.error().code = base::Code::unavailable;
  return base::fail(std::move(page).error().wrap("reading the trash of " + source.server.name));
}

base::Result<Copier::Page> Copier::read_page(Range& range) {
  Page page;
  for (auto source = range.sources.begin(); source != range.sources.end();) {
    auto reply = read(*source, {.interval = range.interval});
    if (!reply && range.sources.size() <= range.needed) return base::fail(reply.error());
    if (!reply) {
      std::fprintf(stderr, "zkctl: warning: %s; using the other replicas\n",
                   base::printable(reply.error().text).c_str());
      source = range.sources.erase(source);
      continue;
    }
    if (!reply->next.empty() && (page.next.empty() || reply->next < page.next)) page.next = reply->next;
    page.replies.push_back(std::move(*reply));
    ++source;
  }
  // Past the end of the shortest reply, a newer version may not have been read yet.
  if (!page.next.empty())
    for (auto& reply : page.replies)
      std::erase_if(reply.records, [&](const auto& row) { return row.key >= page.next; });
  return page;
}

base::Status Copier::entries_of(const Source& source, const model::Interval& interval,
                                std::vector<TrashedEntry>& entries) {
  std::string after;
  do {
    TRY_ASSIGN(const auto reply, read(source, {.interval = interval, .txns = true, .after = after}));
    if (!reply.txns) return base::fail(base::Code::malformed, "a server sent records in place of transactions");
    for (const auto& row : reply.records) {
      TRY_ASSIGN(auto entry, model::decode_txn_entry(
                                 {model::Op::txn_put, row.key, row.value, row.version, 0, 0, 0, row.expires_ms}));
      entries.push_back({row.key, std::move(entry)});
    }
    after = reply.next;
  } while (!after.empty());
  return base::ok();
}

// The sources of a quorum range are at the same log position, so any one is enough.
base::Status Copier::read_entries(const Range& range, std::vector<TrashedEntry>& entries) {
  base::Status listed = base::ok();
  const auto before = entries.size();
  for (const auto& source : range.sources) {
    listed = entries_of(source, range.interval, entries);
    if (listed) break;
    entries.resize(before);
  }
  return listed;
}

base::Status Copier::copy(Range range, const client::RecordSink& sink) {
  const auto not_older = [](const auto& a, const auto& b) { return a.version >= b.version; };
  do {
    if (tool_.interrupted()) return base::fail(base::Code::cancelled, "interrupted");
    TRY_ASSIGN(auto page, read_page(range));
    std::vector<TrashCursor> cursors(page.replies.begin(), page.replies.end());
    for (auto& cursor : cursors) TRY(cursor.next());
    TRY(client::merge_live(cursors, not_older, sink));
    range.interval.begin = std::move(page.next);
  } while (!range.interval.begin.empty());
  return base::ok();
}

// A dropped table and its replicas in the servers' trash.
struct Trashed {
  model::TableUuid uuid{};
  coord::DroppedTable table{};
  std::vector<Source> replicas{};
  std::string silent{};   // the servers that did not answer, each with the reason
  std::string crowded{};  // the servers that may lack the space for a second copy
};

using DroppedTables = std::map<model::TableUuid, coord::DroppedTable>;
using Usages = std::map<model::ServerId, base::Result<model::StorageUsage>>;

// The copy is written to the journal and to the index, which also has overhead.
constexpr uint64_t kSpaceFactor = 3;

void add_to_list(std::string& list, const std::string& item) { list.append(list.empty() ? "" : ", ").append(item); }

base::Result<DroppedTables> dropped_as(Tool& tool, const std::string& table) {
  TRY(tool.cluster());
  TRY(tool.session().sync(tool.at().root()));
  TRY_ASSIGN(const auto values, client::read_children(tool.session(), tool.at().dropped()));
  DroppedTables found;
  for (const auto& [name, text] : values) {
    const auto uuid = model::parse_id<model::TableUuid>(name);
    auto dropped = coord::parse_dropped_table(text);
    if (uuid && dropped && (name == table || dropped->name == table)) found.emplace(*uuid, std::move(*dropped));
  }
  if (found.empty())
    return fail(Code::no_such_table, "no table " + base::excerpt(table) + " was dropped; see zkctl trash list");
  return found;
}

// A dropped table stays listed until its live servers have moved their replicas to the trash.
base::Status wait_until_trashed(Tool& tool, const DroppedTables& dropped, base::Duration timeout) {
  const auto deadline = tool.loop().refresh_now() + timeout;
  for (;;) {
    TRY_ASSIGN(const auto tables, tool.tables());
    const auto listed = [&](const TableEntry& t) { return t.config && dropped.contains(t.config->table_uuid); };
    if (std::ranges::none_of(tables, listed) || tool.loop().refresh_now() >= deadline) return base::ok();
    tool.loop().run_for(std::chrono::milliseconds(50), [] { return false; });
  }
}

base::Result<Usages> survey(Tool& tool, base::Duration timeout) {
  TRY_ASSIGN(const auto nodes, tool.nodes());
  Usages usages;
  Poll poll(tool, timeout);
  for (const auto& [id, node] : nodes) {
    if (!node.info || node.info->role != coord::Role::partd) continue;
    if (node.live())
      poll.ask(node, kRpc.storage_usage, model::NoFields{}, usages);
    else if (!node.info->dead)
      usages.emplace(id, fail(Code::unavailable, "down"));
  }
  poll.wait();
  for (const auto& [id, usage] : usages)
    if (!usage && usage.error().code == Code::denied) return fail(usage.error());
  return usages;
}

const model::TableUsage* usage_of(const base::Result<model::StorageUsage>& usage, const model::TableUuid& table) {
  if (!usage) return nullptr;
  const auto found = std::ranges::find(usage->trash, table, &model::TableUsage::table);
  return found == usage->trash.end() ? nullptr : &*found;
}

// Never guesses: the newest table of a name may be an empty replacement, or the result of an interrupted undrop.
base::Result<model::TableUuid> the_only_one(const DroppedTables& dropped, const Usages& usages,
                                            const std::string& silent) {
  std::map<uint64_t, std::vector<std::string>> by_expiry;
  std::vector<model::TableUuid> found;
  for (const auto& entry : dropped) {
    model::TableUsage total;
    for (const auto& [server, usage] : usages)
      if (const auto* part = usage_of(usage, entry.first)) {
        total.replicas += part->replicas;
        total.records += part->records;
        total.expires_ms = std::max(total.expires_ms, part->expires_ms);
      }
    if (total.replicas == 0) continue;
    found.push_back(entry.first);
    by_expiry[total.expires_ms].push_back(to_string(entry.first) + " (" + std::to_string(total.records) +
                                          " records in all replicas)");
  }
  const auto& name = dropped.begin()->second.name;
  if (found.size() == 1) return found.front();
  if (found.empty() && !silent.empty())
    return fail(Code::unavailable, "no server that answers has table " + name + " in its trash; start " + silent);
  if (found.empty())
    return fail(Code::no_such_table,
                "table " + name + " has expired from the trash or was purged; restore a backup with partc restore");
  std::string list;
  for (const auto& [expiry, tables] : by_expiry)
    for (const auto& table : tables) add_to_list(list, table);
  return fail(Code::conflict,
              "several tables named " + name + " are in the trash; give one UUID, oldest first: " + list);
}

base::Status add_replicas(Tool& tool, const model::ServerId& server, base::Duration timeout, Trashed& trashed) {
  model::TrashListRequest request{.table_uuid = trashed.uuid};
  for (bool more = true; more;) {
    TRY_ASSIGN(auto reply, rpc::ask(tool, server, kRpc.trash_list, request, timeout));
    for (auto& replica : reply.replicas) trashed.replicas.push_back({server, std::move(replica)});
    request.skip += reply.replicas.size();
    more = reply.more && !reply.replicas.empty();
  }
  return base::ok();
}

bool lacks_space(Tool& tool, const model::ServerId& server, uint64_t bytes, base::Duration timeout) {
  const auto status = tool.status_of(server, "", timeout);
  return status && std::ranges::any_of(status->counts, [&](const auto& count) {
           return (count.name == "disk_free_bytes" || count.name == "index_disk_free_bytes") &&
                  count.value / kSpaceFactor < bytes;
         });
}

// `table` is a name or a UUID. no_such_table: it is not in the trash; conflict: several tables there had this name.
base::Result<Trashed> find_in_trash(Tool& tool, const std::string& table, base::Duration timeout) {
  TRY_ASSIGN(auto dropped, dropped_as(tool, table));
  TRY(wait_until_trashed(tool, dropped, timeout));
  TRY_ASSIGN(const auto usages, survey(tool, timeout));
  Trashed trashed;
  for (const auto& [server, usage] : usages)
    if (!usage) add_to_list(trashed.silent, server.name + " (" + usage.error().text + ")");
  TRY_ASSIGN(trashed.uuid, the_only_one(dropped, usages, trashed.silent));
  trashed.table = std::move(dropped.at(trashed.uuid));
  for (const auto& [server, usage] : usages) {
    const auto* part = usage_of(usage, trashed.uuid);
    if (part == nullptr) continue;
    if (const auto listed = add_replicas(tool, server, timeout, trashed); !listed)
      add_to_list(trashed.silent, server.name + " (" + listed.error().text + ")");
    if (lacks_space(tool, server, part->bytes, timeout)) add_to_list(trashed.crowded, server.name);
  }
  return trashed;
}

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
