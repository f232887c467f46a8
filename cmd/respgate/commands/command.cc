#include "cmd/respgate/commands/command.h"
#include "cmd/respgate/changes/keyspace_events.h"

#include <algorithm>
#include <unordered_map>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/txn/prefetch.h"

namespace cantle::respgate {

namespace {

// Runs the handler, and reports its keys to keyspace notifications and client tracking.
Outcome run_observed(const Call& call, const Command::Positions& positions) {
  auto& view = call.view;
  auto& log = view.workspace.write_log;
  log.emplace();
  auto outcome = std::get<DataHandler>(call.command.handler)(call);
  const auto written = std::exchange(log, std::nullopt).value_or(std::vector<WrittenKey>());
  if (!written.empty() && !view.event_classes.empty()) publish_events(call, written);
  if (view.accesses == nullptr) return outcome;
  const auto note = [&](uint8_t db, const std::string& name, bool wrote) {
    view.charge(sizeof(KeyAccess) + 2 * name.size());
    auto& access = view.accesses->emplace_back(KeyAccess{locate_key(db, name), name, wrote});
    const auto slot = view.workspace.slots.find(access.stored);
    if (slot != view.workspace.slots.end() && slot->second.written) return;
    if (const auto* state = view.workspace.reads.use(access.stored, false)) {
      access.absent = !state->found;
      access.lsn = state->found && !state->version.none() ? model::quorum_lsn(state->version).value : 0;
    }
  };
  for (const auto& key : written) note(key.db, key.name, true);
  if (call.command.has(Command::read))
    for (const auto at : positions) note(view.db, call.args[at], false);
  return outcome;
}

void note_write(const Call& call, const Outcome& outcome) {
  const auto& declared = call.command.write_kind;
  const auto* fixed = std::get_if<WriteKind>(&declared);
  const auto kind = fixed != nullptr ? *fixed : std::get<1>(declared)(call);
  if (kind == WriteKind::undeclared && !call.command.has(Command::write)) return;  // a script's commands note their own
  const bool found = outcome && outcome->kind > Reply::Kind::null_array &&
                     (outcome->kind != Reply::Kind::integer || outcome->number != 0);
  call.view.drain.note(kind, call.args, found);
}

}  // namespace

Command::Positions Command::key_positions(const Args& args) const {
  Positions positions;
  const auto last = keys.last < 0 ? std::ssize(args) + keys.last : keys.last;
  for (int i = keys.first; i > 0 && i <= last; i += keys.step) positions.push_back(i);
  const auto count = keys.count_at > 0 ? parse_integer(args[keys.count_at]).value_or(0) : 0;
  for (int i = 1; i <= count && keys.count_at + i < std::ssize(args); ++i) positions.push_back(keys.count_at + i);
  if (keys.find != nullptr) std::ranges::copy(keys.find(args), std::back_inserter(positions));
  return positions;
}

std::span<const Command> all_commands() {
  static const auto table = [] {
    Commands all;
    for (const auto family : {string_commands,        key_commands,      hash_commands,        field_ttl_commands,
                              list_commands,          set_commands,      sorted_set_commands,  sorted_range_commands,
                              combining_commands,     sampling_commands, script_commands,      connection_commands,
                              transaction_commands,   server_commands,   keyspace_commands,    bit_commands,
                              lcs_commands,           sort_commands,     stream_commands,      stream_group_commands,
                              stream_info_commands,   geo_commands,      hyperloglog_commands, dump_commands,
                              function_commands,      pubsub_commands,   client_commands,      info_commands,
                              introspection_commands, sentinel_commands, cluster_commands})
      for (const auto& command : family()) all.push_back(command);
    return all;
  }();
  return table;
}

const Command* find_command(std::string_view name) {
  static const auto by_name = [] {
    std::unordered_map<std::string_view, const Command*> index;
    for (const auto& command : all_commands()) index.emplace(command.name, &command);
    return index;
  }();
  const auto found = by_name.find(lower(name.substr(0, 32)));
  return found == by_name.end() ? nullptr : found->second;
}

Outcome run_handler(const Call& call) {
  const auto& command = call.command;
  const auto positions = command.key_positions(call.args);
  if (positions.size() > 1 && !is_blind_write(command, call.args)) {
    Prefetch prefetch(call.view.workspace);
    prefetch.add(command, call.args, call.view.db);
    prefetch.run();
  }
  call.view.write_arguments = command.has(Command::write) ? call.args.size() : 0;
  const auto write_uses = call.view.workspace.write_uses;
  const bool observed =
      !command.has(Command::script) && (!call.view.event_classes.empty() || call.view.accesses != nullptr);
  auto outcome = observed ? run_observed(call, positions) : std::get<DataHandler>(command.handler)(call);
  if (call.view.workspace.write_uses != write_uses) note_write(call, outcome);
  if (outcome && outcome->oversized()) call.view.exceed("the reply size is out of range: the limit is 64 MiB");
  if (outcome && command.has(Command::read) && !command.has(Command::script))
    for (const auto at : positions) ++(call.view.exists(call.args[at]) ? call.view.hits : call.view.misses);
  return outcome;
}

base::Result<uint8_t> database_arg(std::string_view arg) {
  TRY_ASSIGN(const auto db, integer_arg(arg));
  if (!std::in_range<int32_t>(db))
    return refuse("value is out of range, value must between -2147483648 and 2147483647");
  if (db < 0 || db >= kDatabases) return refuse("DB index is out of range");
  return static_cast<uint8_t>(db);
}

std::unexpected<base::Error> no_database_error() {
  return refuse("no database is selected, because SELECT failed; send a valid SELECT");
}

}  // namespace cantle::respgate
