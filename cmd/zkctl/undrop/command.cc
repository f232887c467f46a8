#include "cmd/zkctl/undrop/command.h"

#include <algorithm>
#include <cstdio>

#include "cmd/zkctl/undrop/copier.h"
#include "cmd/zkctl/undrop/trash.h"
#include "cmd/zkctl/verbs.h"
#include "lib/base/printable.h"
#include "lib/client/metadata/md_maps.h"
#include "lib/daemon/duration.h"
#include "lib/model/map/operation.h"
#include "lib/route/goals.h"

namespace cantle::zkctl::undrop {
namespace {

using base::Code;
using base::fail;

void print_warning(const std::string& text) {
  std::fprintf(stderr, "zkctl: warning: %s\n", base::printable(text).c_str());
}

base::Status check_coverage(const std::vector<Range>& ranges, const Trashed& trashed, const model::Metadata& dropped,
                            bool accept_loss) {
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
  if (worst.coverage != Coverage::majority && !accept_loss) return fail(daemon::unsafe(text, "--accept-loss"));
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
    if (name != route::kGroupOption && name != route::kGroupRankOption) create.options.push_back(name + "=" + value);
  }
  auto& boundaries = create.boundaries.emplace();
  const size_t step = (ranges.size() - 1) / model::kPartitionsAtCreation + 1;
  for (size_t i = step; i < ranges.size(); i += step) boundaries.push_back(ranges[i].interval.begin);
  return create;
}

base::Status create_target(Tool& tool, TableCreateFlags create) {
  auto created = create_quietly(tool, create);
  if (created) return created;
  const auto code = created.error().code;
  if (code == Code::exists) return fail(code, created.error().text + "; choose another name with --as");
  if (create.group.empty() || (code != Code::conflict && code != Code::invalid)) return created;
  print_warning("restoring without a group: " + created.error().text);
  create.group.clear();
  return create_quietly(tool, create);
}

base::Status fill_target(Target& target, Copier& copier, const std::vector<Range>& ranges) {
  TRY(target.begin());
  for (const auto& range : ranges) TRY(copier.copy(range, target));
  return target.complete();
}

}  // namespace

base::Result<int> table_undrop(Tool& tool, const UndropFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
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

  TRY_ASSIGN(auto* md, tool.md());
  TRY_ASSIGN(auto* servers, tool.servers());
  client::MdMaps maps(*md);
  client::Client client(tool.loop(), *servers, maps, {.identity = tool.identity(), .retry = {}});
  Copier copier(tool, client, dropped, timeout);
  // A caller without the reader role must not leave an empty table behind.
  if (!trashed.replicas.empty())
    if (const auto page = copier.read(trashed.replicas.front(), {}); !page && page.error().code == Code::denied)
      return fail(page.error());

  const auto create = creation_flags(flags, dropped, ranges);
  TRY(create_target(tool, create));
  Target target(tool, client, create.name, timeout);
  if (const auto filled = fill_target(target, copier, ranges); !filled)
    return fail(filled.error().code, filled.error().text + "; table " + create.name +
                                         " is incomplete: drop it, then run zkctl table undrop " +
                                         to_string(trashed.uuid) + " --as " + create.name);
  daemon::print_object(tool.format(),
                       {{"table", create.name}, {"from", to_string(trashed.uuid)}, {"records", copier.records()}});
  return daemon::kExitDone;
}

}  // namespace cantle::zkctl::undrop
