#include "cmd/respgate/server/unit.h"

#include <algorithm>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/txn/prefetch.h"

namespace cantle::respgate {

namespace {

Reply run_step(const Step& step, View& view, bool resp3) {
  if (step.ready) return *step.ready;
  view.db = step.db;
  view.script = step.script;
  auto reply = reply_of(run_handler({*step.command, step.args, view, resp3}));
  view.check_time();
  return reply;
}

Reply run_exec(Unit& unit, View& view) {
  for (const auto& [key, before] : unit.watched)
    unit.aborted = unit.aborted || !view.workspace.unchanged_since(key, before);
  if (unit.aborted) return Reply::null_array();
  auto replies = Reply::array();
  for (const auto& step : unit.steps)
    if (!replies.add(run_step(step, view, unit.resp3))) break;
  return replies;
}

}  // namespace

bool may_write(const Unit& unit) {
  return std::ranges::any_of(unit.steps,
                             [](const Step& step) { return !step.ready && !step.command->has(Command::read); });
}

bool is_cancelled(const Unit* unit) {
  return unit->abandoned || (unit->sender != nullptr && unit->sender->cancelled());
}

size_t refuse_retries(std::span<Unit* const> units, base::Duration elapsed) {
  for (const auto* unit : units)
    if (unit->sender != nullptr && !unit->abandoned && may_write(*unit)) unit->sender->allow_retry(elapsed);
  return std::ranges::count_if(units, [](const Unit* unit) { return !unit->abandoned && is_cancelled(unit); });
}

bool runs_alone(const Unit& unit) {
  return !unit.exec && !unit.steps[0].ready && unit.steps[0].command->has(Command::keyspace);
}

std::vector<std::string> declared_keys(const Unit& unit) {
  std::vector<std::string> keys;
  for (const auto& step : unit.steps)
    if (!step.ready)
      for (const auto at : step.command->key_positions(step.args))
        if (!step.args[at].empty())  // some scripts pass it as a placeholder
          keys.push_back(locate_key(step.db, step.args[at]));
  for (const auto& watch : unit.watched) keys.push_back(watch.first);
  std::erase(keys, "");
  return keys;
}

void prefetch_units(std::span<Unit* const> units, Workspace& workspace) {
  if (units.size() == 1 && !units[0]->exec) return;  // run_handler() does it
  Prefetch prefetch(workspace);
  for (const auto* unit : units) {
    for (const auto& watch : unit->watched) prefetch.add_watched(watch.first);
    for (const auto& step : unit->steps)
      if (!step.ready) prefetch.add(*step.command, step.args, step.db);
  }
  prefetch.run();
}

void run_unit(Unit& unit, Workspace& workspace) {
  View view(workspace);
  view.standalone = !unit.exec && !unit.steps[0].ready && !unit.steps[0].command->has(Command::script);
  view.turn = unit.turn;
  view.subscriptions = unit.subscriptions;
  view.gateway = unit.gateway;
  view.slots = unit.slots.get();
  view.event_classes = unit.event_classes;
  if (view.event_classes.contains('x')) workspace.reports_expiry = true;
  unit.accesses.clear();
  if (unit.lists_keys) view.accesses = &unit.accesses;
  workspace.write_log.reset();
  unit.aborted = false;
  unit.error.reset();
  unit.reply = unit.exec ? run_exec(unit, view) : run_step(unit.steps[0], view, unit.resp3);
  if (unit.reply.oversized()) workspace.refuse("the reply size is out of range: the limit is 64 MiB");
  unit.wait = std::move(view.wait);
  unit.undo = view.standalone ? std::move(view.undo) : Args();
  unit.drains = view.drain.drains(!view.standalone);
  unit.hits = view.hits;
  unit.misses = view.misses;
}

void fail_unit(Unit& unit, std::string error_reply) { abort_unit(unit, {base::Code::invalid, std::move(error_reply)}); }

void abort_unit(Unit& unit, base::Error error) {
  unit.reply = Reply::error(error.text);
  unit.error = std::move(error);
  unit.wait.reset();
  unit.undo.clear();
  unit.hits = unit.misses = 0;
  unit.aborted = unit.finished = true;
}

}  // namespace cantle::respgate
