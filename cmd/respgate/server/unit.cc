#include "cmd/respgate/server/unit.h"

#include "cmd/respgate/commands/arguments.h"

namespace cantle::respgate {

namespace {

constexpr size_t kGroupReplyBytes = size_t{4} << 20;

Reply run_step(const Step& step, View& view, bool resp3) {
  if (step.ready) return *step.ready;
  return reply_of(std::get<DataHandler>(step.command->handler)({*step.command, step.args, view, resp3}));
}

Reply run_exec(const Unit& unit, View& view) {
  bool unchanged = true;
  for (const auto& [key, before] : unit.watched) unchanged = view.unchanged_since(key, before) && unchanged;
  // On a run that only finds the keys to fetch, the commands' keys are needed too.
  if (!unchanged && view.missing().empty()) return Reply::null_array();
  auto replies = Reply::array();
  for (const auto& step : unit.steps) {
    view.check_time();
    if (view.exceeded() || !replies.add(run_step(step, view, unit.resp3))) break;
  }
  return replies;
}

}  // namespace

size_t run_units(std::span<Unit* const> units, View& view) {
  size_t count = 0;
  for (size_t bytes = 0; count < units.size() && bytes < kGroupReplyBytes && !view.exceeded(); ++count) {
    auto& unit = *units[count];
    unit.reply = unit.exec ? run_exec(unit, view) : run_step(unit.steps[0], view, unit.resp3);
    if (unit.reply.oversized()) view.exceed("the reply size is out of range: the limit is 64 MiB");
    bytes += unit.reply.bytes();
  }
  return count;
}

}  // namespace cantle::respgate
