#include "cmd/respgate/server/caller.h"

#include <algorithm>
#include <array>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/commands/clients.h"
#include "cmd/respgate/commands/discovery.h"
#include "cmd/respgate/shared/scripts.h"
#include "cmd/respgate/txn/errors.h"
#include "lib/common/io/loop.h"

namespace cantle::respgate {

namespace {

constexpr size_t kQuotedMax = 128;  // bytes of a request that an error repeats
constexpr size_t kMultiBytesMax = size_t{192} << 20;

// The client gets an error before the limit on buffers would close its connection.
size_t multi_limit(const Caller& caller) {
  return std::clamp(caller.gateway.options.buffered_bytes_max / 4 * 3, kRequestBytesMax, kMultiBytesMax);
}

// In RESP2, other replies could not be told from messages.
bool only_receives(const Caller& caller) { return !caller.resp3 && caller.subscribed(); }

bool is_allowed_in_snapshot(const Command& command) {
  constexpr std::array<std::string_view, 6> kNames{"dumppart", "ping", "quit", "reset", "scan", "select"};
  return std::ranges::count(kNames, command.name) != 0;
}

base::Status check_request(const Caller& caller, const Command* command, const Args& args) {
  if (command == nullptr) {
    std::string quoted;
    for (size_t i = 1; i < args.size() && quoted.size() < kQuotedMax; ++i)
      quoted += "'" + args[i].substr(0, kQuotedMax - quoted.size()) + "' ";
    return refuse("unknown command '" + args[0].substr(0, kQuotedMax) + "', with args beginning with: " + quoted +
                  wrong_port_advice(caller, args[0]));
  }
  if (!command->accepts(args.size())) return arity_error(command->name);
  if (only_receives(caller) && !command->has(Command::when_subscribed))
    return refuse("Can't execute '" + std::string(command->name) +
                  "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context");
  if (caller.snapshot && !is_allowed_in_snapshot(*command))
    return refuse("only SCAN, DUMPPART and SELECT can read after DUMPSNAPSHOT; use RESET or another connection");
  if (!caller.db && command->uses_data()) return no_database_error();
  if (caller.cluster) TRY(check_slot(caller, *command, args));
  if (awaits_tracking(caller, *command))
    return base::fail(base::Code::unavailable, "TRYAGAIN cannot track keys while the table cannot be watched");
  if (!caller.multi || command->has(Command::unqueued)) return base::ok();
  if (std::holds_alternative<AsyncHandler>(command->handler)) return refuse("Command not allowed inside a transaction");
  if (caller.multi->bytes + size_of(args) > multi_limit(caller))
    return base::fail(base::Code::too_large, "ERR a transaction is limited to " +
                                                 std::to_string(multi_limit(caller) >> 20) + " MiB of commands");
  return base::ok();
}

bool is_select_step(const Step& step) { return step.command != nullptr && step.command->name == "select"; }

// Applies the reply of a SELECT, whatever refused it. The database stays only if it is the one that was asked for.
void track_select(std::optional<uint8_t>& db, const Step& step) {
  if (!is_select_step(step) || !step.ready) return;
  const auto wanted = database_arg(step.args.size() == 2 ? step.args[1] : "");
  const bool selected = wanted && (step.ready->kind != Reply::Kind::error || db == *wanted);
  db = selected ? std::optional(*wanted) : std::nullopt;
}

// Does the part of a command that must happen only once.
void prepare(Caller& caller, std::optional<uint8_t>& db, Step& step) {
  step.db = db.value_or(0);
  if (!db && step.command->uses_data()) {
    step.ready = reply_of(no_database_error());
  } else if (const auto* local = std::get_if<LocalHandler>(&step.command->handler)) {
    step.ready = reply_of((*local)(caller, step.args));
    track_select(db, step);
  } else if (step.command->has(Command::script)) {
    auto& cache = caller.gateway.scripts;
    const auto added = cache.added;
    if (auto script = resolve_script(cache, *step.command, step.args, caller.table->principal()))
      step.script = std::move(*script);
    else
      step.ready = Reply::error(script.error().text);
    if (cache.added != added) share_script(caller, step.args[1], false);
  } else if (step.command->name == "ping" && step.args.size() <= 2 && only_receives(caller)) {
    step.ready = Reply::bulks(Args{"pong", step.args.size() == 2 ? step.args[1] : ""});
  } else if (!caller.table) {
    step.ready = Reply::status("PONG");  // open discovery admits no other DataHandler
  }
}

base::Status start_exec(Caller& caller, Unit& unit) {
  if (!caller.multi) return refuse("EXEC without MULTI");
  auto multi = *std::exchange(caller.multi, std::nullopt);
  const bool failed = multi.failed || caller.watch_failed;
  unit.watched = std::move(caller.watched);
  caller.unwatch();
  if (!multi.try_again.empty()) return base::fail(base::Code::unavailable, multi.try_again);
  if (failed) return base::fail(base::Code::invalid, "EXECABORT Transaction discarded because of previous errors.");
  size_t bytes = 0;
  auto db = caller.db;  // the block may yet be aborted
  for (auto& step : multi.steps) {
    prepare(caller, db, step);
    bytes += step.ready ? step.ready->bytes() : 0;
    if (bytes > kReplyBytesMax) return refuse("the transaction needs more than 64 MiB for its replies");
  }
  unit.exec = true;
  unit.steps = std::move(multi.steps);
  return base::ok();
}

base::Status fill_unit(Caller& caller, Step&& step, Unit& unit) {
  const auto* command = step.command;
  if (command->name == "exec") return start_exec(caller, unit);
  if (command->name == "watch") return refuse("WATCH inside MULTI is not allowed");
  if (caller.multi && !command->has(Command::unqueued)) {
    caller.multi->bytes += size_of(step.args) + sizeof(Step);
    if (!caller.multi->failed) caller.multi->steps.push_back(std::move(step));
    unit.reply = Reply::status("QUEUED");
    return base::ok();
  }
  prepare(caller, caller.db, step);
  if (step.ready)
    unit.reply = std::move(*step.ready);
  else
    unit.steps.push_back(std::move(step));
  return base::ok();
}

void reject_request(Caller& caller, Step step, const base::Error& error, Unit& unit) {
  abort_unit(unit, error);
  unit.refused = error.code == base::Code::too_large && caller.multi && !caller.multi->failed;
  step.ready = unit.reply;
  if (error.text.starts_with("MOVED ")) caller.redirected_at = caller.gateway.loop.now();
  // Many clients reload the slots through another connection.
  if (error.text.starts_with("CLUSTERDOWN ")) {
    caller.knew_slots_at = caller.gateway.loop.now();
    caller.known_returns = caller.slots()->returns();
  }
  track_select(caller.db, step);
  const bool temporary = is_try_again(error);
  if (auto& multi = caller.multi) {
    if (!multi->failed || !temporary) multi->try_again = temporary ? error.text : "";
    multi->failed = true;
  }
  if (unit.name == "watch" && !caller.db) caller.watch_failed = true;
  if (unit.name != "exec" || !caller.table) return;
  const auto multi = std::exchange(caller.multi, std::nullopt);
  caller.unwatch();
  if (multi && !multi->try_again.empty()) return;
  unit.reply.text =
      "EXECABORT Transaction discarded because of: " + error.text.substr(error.text.starts_with("ERR ") ? 4 : 0);
}

}  // namespace

void Caller::announce() {
  auto& membership = gateway.membership;
  if (auto entry = census_entry(*this); entry != announced) {
    if (!announced.empty()) membership.count(kClientItem, announced, 0);
    if (!entry.empty()) membership.count(kClientItem, entry, 1);
    announced = std::move(entry);
  } else if (last_command == "hello" || last_command == "client") {
    return;
  }
  link.await_announcement();
}

uint16_t Caller::port() const {
  const auto& own = gateway.membership.addresses();
  if (cluster_replica) return own.cluster_replica_port;
  return cluster ? own.cluster_port : sentinel ? own.sentinel_port : replica ? own.replica_port : gateway.tcp_port;
}

std::optional<SentinelView::Instance> Caller::followed_primary() const {
  if (replica) return gateway.membership.sentinel_view().primary;
  const auto* self = cluster ? slots()->self() : nullptr;
  if (self == nullptr || slots()->primary_of(*self).self) return std::nullopt;
  return SentinelView::Instance{slots()->primary_of(*self).host, slots()->primary_of(*self).port};
}

void Caller::stop_tracking() {
  tracking.reset();
  gateway.tracker.leave(id);
}

bool awaits_tracking(const Caller& caller, const Command& command) {
  return caller.tracking && caller.tracking->tracks_reads() && !caller.gateway.tracker.covers(caller.id) &&
         (command.has(Command::read) || command.has(Command::script) || command.name == "exec");
}

Unit admit(Caller& caller, const Command* command, Args args, const base::Status& allowed) {
  Unit unit{.client = caller.id, .subscriptions = &caller.gateway.broker.subscriptions, .sender = &caller.sender};
  if (command != nullptr) caller.last_command = unit.name = command->name;
  unit.tracked = caller.tracking && caller.tracking->tracks_reads();
  // In Redis Cluster, counts and scans are per node.
  unit.by_slot = caller.cluster;
  unit.gateway = caller.cluster ? 0 : caller.gateway.membership.self().id;
  if (caller.cluster && command != nullptr && (command->has(Command::keyspace) || command->has(Command::per_node)))
    unit.slots = caller.slots();
  if (const auto valid = allowed ? check_request(caller, command, args) : allowed; !valid || command == nullptr)
    reject_request(caller, {command, std::move(args)}, valid.error(), unit);
  else if (const auto filled = fill_unit(caller, {command, std::move(args)}, unit); !filled)
    unit.reply = Reply::error(filled.error().text);
  if (caller.tracking && !caller.multi && unit.name != "client") caller.tracking->caching = false;
  unit.resp3 = caller.resp3;
  unit.finished = !unit.exec && unit.steps.empty();
  return unit;
}

bool runs_async(const Caller& caller, const Command* command, const Args& args) {
  return command != nullptr && std::holds_alternative<AsyncHandler>(command->handler) && !caller.multi &&
         check_request(caller, command, args);
}

bool selects_in_exec(const Unit& unit) { return unit.exec && std::ranges::any_of(unit.steps, is_select_step); }

// If a watched key had changed, the client knows that nothing ran. An error of the whole block refuses its SELECTs.
void conclude_select(Caller& caller, const Unit& finished) {
  if (!finished.exec || finished.reply.kind == Reply::Kind::null_array) return;
  auto db = caller.db;
  for (const auto& step : finished.steps) track_select(db, step);
  caller.db = finished.aborted && db != caller.db ? std::nullopt : db;
}

}  // namespace cantle::respgate
