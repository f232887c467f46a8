#include "cmd/respgate/server/caller.h"

#include "cmd/respgate/commands/arguments.h"

namespace cantle::respgate {

namespace {

constexpr size_t kQuotedMax = 128;  // bytes of a request that an error repeats

base::Status check_request(const Caller& caller, const Command* command, const Args& args) {
  if (command == nullptr) {
    std::string quoted;
    for (size_t i = 1; i < args.size() && quoted.size() < kQuotedMax; ++i)
      quoted += "'" + args[i].substr(0, kQuotedMax - quoted.size()) + "' ";
    return refuse("unknown command '" + args[0].substr(0, kQuotedMax) + "', with args beginning with: " + quoted);
  }
  if (!command->accepts(args.size())) return arity_error(command->name);
  if (caller.select_refused && command->uses_data()) return no_database_error();
  if (!caller.multi || command->has(Command::unqueued)) return base::ok();
  if (std::holds_alternative<AsyncHandler>(command->handler)) return refuse("Command not allowed inside a transaction");
  if (caller.multi->bytes + size_of(args) > kRequestBytesMax)
    return refuse("a transaction is limited to 16 MiB of commands");
  return base::ok();
}

// Makes args[1] the script's source.
base::Status resolve_script(ScriptCache& cache, Step& step) {
  if (!step.command->name.starts_with("evalsha"))
    return cache.add(step.args[1]).map([](auto&&) { return base::Nothing(); });
  const auto* source = cache.find(lower(step.args[1]));
  if (source == nullptr) return base::fail(base::Code::not_found, "NOSCRIPT No matching script. Please use EVAL.");
  step.args[1] = *source;
  return base::ok();
}

// Does the part of a command that must happen only once.
void prepare(Caller& caller, Step& step) {
  if (step.command->name == "select") {
    const auto selected = select_database(step.args);
    caller.select_refused = !selected;
    step.ready = reply_of(selected);
  } else if (caller.select_refused && step.command->uses_data()) {
    step.ready = reply_of(no_database_error());
  } else if (const auto* local = std::get_if<LocalHandler>(&step.command->handler)) {
    step.ready = reply_of((*local)(caller, step.args));
  } else if (step.command->has(Command::script)) {
    if (auto found = resolve_script(caller.gateway.scripts, step); !found)
      step.ready = Reply::error(found.error().text);
  }
}

base::Status start_exec(Caller& caller, Unit& unit) {
  if (!caller.multi) return refuse("EXEC without MULTI");
  auto multi = *std::exchange(caller.multi, std::nullopt);
  const bool failed = multi.failed || caller.watch_failed;
  unit.watched = std::move(caller.watched);
  caller.unwatch();
  if (failed) return base::fail(base::Code::invalid, "EXECABORT Transaction discarded because of previous errors.");
  size_t bytes = 0;
  const bool was_refused = caller.select_refused;
  for (auto& step : multi.steps) {
    prepare(caller, step);
    if (was_refused) caller.select_refused = true;  // the block may yet be aborted
    bytes += size_of(step.args) + (step.ready ? step.ready->bytes() : 0);
    if (bytes > kReplyBytesMax) return refuse("the transaction needs more than 64 MiB for its scripts and replies");
  }
  unit.exec = true;
  unit.steps = std::move(multi.steps);
  return base::ok();
}

base::Status fill_unit(Caller& caller, Step step, Unit& unit) {
  const auto* command = step.command;
  if (auto valid = check_request(caller, command, step.args); !valid) {
    if (caller.multi) caller.multi->failed = true;
    if (unit.name == "select") caller.select_refused = true;
    if (unit.name == "watch" && caller.select_refused) caller.watch_failed = true;
    if (unit.name != "exec") return valid;
    caller.multi.reset();
    caller.unwatch();
    return base::fail(base::Code::invalid,
                      "EXECABORT Transaction discarded because of: " + valid.error().text.substr(4));
  }
  if (command->name == "exec") return start_exec(caller, unit);
  if (command->name == "watch") return refuse("WATCH inside MULTI is not allowed");
  if (caller.multi && !command->has(Command::unqueued)) {
    caller.multi->bytes += size_of(step.args) + sizeof(Step);
    if (!caller.multi->failed) caller.multi->steps.push_back(std::move(step));
    unit.reply = Reply::status("QUEUED");
    return base::ok();
  }
  prepare(caller, step);
  if (step.ready)
    unit.reply = std::move(*step.ready);
  else
    unit.steps.push_back(std::move(step));
  return base::ok();
}

}  // namespace

void authenticate(const std::shared_ptr<Caller>& caller, const std::string& token, const Respond& done) {
  const auto& options = caller->gateway.options;
  const auto session = caller->gateway.sessions.open(token);
  if (!session) return done(base::fail(resp_error(session.error(), false)));
  const Table table(**session, options.table, options.timeout);
  table.verify([caller, table, done](const base::Status& verified) {
    if (!verified) return done(base::fail(resp_error(verified.error(), false)));
    caller->table.emplace(table);
    done(Reply::ok());
  });
}

Unit admit(Caller& caller, const Command* command, Args args) {
  Unit unit;
  if (command != nullptr) unit.name = command->name;
  if (const auto filled = fill_unit(caller, {command, std::move(args)}, unit); !filled)
    unit.reply = Reply::error(filled.error().text);
  unit.resp3 = caller.resp3;
  unit.finished = !unit.exec && unit.steps.empty();
  return unit;
}

bool runs_async(const Caller& caller, const Command* command, const Args& args) {
  return command != nullptr && std::holds_alternative<AsyncHandler>(command->handler) && !caller.multi &&
         command->accepts(args.size()) && !(caller.select_refused && command->uses_data());
}

}  // namespace cantle::respgate
