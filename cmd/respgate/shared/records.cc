#include "cmd/respgate/shared/records.h"

#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

namespace {

struct SharedWork : Command {
  Table table;
  std::function<Outcome(View&)> body;
  Unit unit{};
};

Outcome run_shared_work(const Call& call) {
  call.view.drain.allow();  // the records are small, and a full table must still be found
  return static_cast<const SharedWork&>(call.command).body(call.view);
}

}  // namespace

void transact_shared(Executor& executor, const Table& table, std::function<Outcome(View&)> body, const Respond& done) {
  const Command command{"internal", 1, kWrite | Command::internal, kNoKeys, run_shared_work};
  const auto work = std::make_shared<SharedWork>(SharedWork{command, table, std::move(body)});
  work->unit.steps.push_back({.command = work.get(), .args = {"internal"}});
  executor.submit(table, {&work->unit}, [work, done] {
    const auto& unit = work->unit;
    if (unit.reply.kind != Reply::Kind::error) return done(unit.reply);
    done(base::fail(unit.error.value_or(base::Error(base::Code::invalid, unit.reply.text))));
  });
}

std::vector<std::string> peek_shared(Workspace& workspace, const std::vector<std::string>& names) {
  std::vector<std::string> values(names.size());
  if (names.empty()) return values;
  std::vector<model::TxnOp> gets;
  gets.reserve(names.size());
  for (const auto& name : names) gets.push_back(get_op(workspace.store.table(), {internal_key(name)}));
  auto reply = workspace.store.transact(std::move(gets), {});
  if (!reply && reply.error().code == base::Code::too_large && names.size() > 1) {
    for (size_t i = 0; i < names.size(); ++i) values[i] = std::move(peek_shared(workspace, {names[i]})[0]);
    return values;
  }
  auto states = workspace.require(std::move(reply)).values;
  for (size_t i = 0; i < names.size(); ++i) values[i] = std::move(states[i].value);
  return values;
}

}  // namespace cantle::respgate
