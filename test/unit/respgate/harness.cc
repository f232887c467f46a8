#include "test/unit/respgate/harness.h"

#include "cmd/respgate/server/transaction.h"
#include "cmd/respgate/txn/workspace.h"
#include "lib/common/base/check.h"

namespace cantle::respgate {

Unit RespHarness::unit_of(const Args& args) const {
  const auto* command = find_command(args[0]);
  CHECK(command != nullptr && command->accepts(args.size()));
  return {.name = command->name, .resp3 = resp3_, .steps = {{.command = command, .args = args, .db = db_}}};
}

void RespHarness::run_pipeline(std::vector<Unit>& units) {
  while (true) {
    std::vector<Unit*> group;
    for (auto& unit : units)
      if (!unit.finished) group.push_back(&unit);
    if (group.empty()) return;
    trim_to_group(group);
    run_transaction(store_, group);
  }
}

Unit RespHarness::run_command(const Args& args) {
  auto unit = unit_of(args);
  run_transaction(store_, {&unit});
  return unit;
}

Reply RespHarness::exec(const std::vector<Args>& commands) {
  Unit unit{.resp3 = resp3_, .exec = true};
  for (const auto& args : commands) unit.steps.push_back(unit_of(args).steps[0]);
  run_transaction(store_, {&unit});
  return unit.reply;
}

std::string RespHarness::show_reply(const Reply& reply) {
  if (reply.kind <= Reply::Kind::null_array) return "nil";
  if (reply.kind == Reply::Kind::integer || reply.kind == Reply::Kind::boolean) return std::to_string(reply.number);
  if (reply.kind < Reply::Kind::array) return reply.text;
  std::string text = "[";
  for (const auto& item : reply.items) text.append(&item == reply.items.data() ? "" : ", ").append(show_reply(item));
  return text + "]";
}

std::string RespHarness::with_view(const std::function<void(View&)>& body) {
  ReadSet reads(store_);
  Workspace workspace(store_, reads, true);
  View view(workspace);
  view.db = db_;
  try {
    body(view);
  } catch (const RunStopped&) {
    EXPECT_TRUE(view.stopped());
  }
  return workspace.stopped().value_or(Stop()).error.text;
}

}  // namespace cantle::respgate
