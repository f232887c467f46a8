#include "cmd/respgate/server/prerequisites.h"

#include <algorithm>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/commands/discovery.h"
#include "cmd/respgate/shared/scripts.h"
#include "lib/common/io/loop.h"
#include "lib/gateway/table_rights.h"

namespace cantle::respgate {

namespace {

// admit() refuses the request if this fails.
void start_tracking(const CallerPtr& caller, const std::function<void()>& done) {
  caller->gateway.tracker.join(*caller, [done](const base::Status&) { done(); });
}

using Need = gateway::TableRights::Need;

bool needs_reader(const Command& command, const Args& args) {
  return command.uses_data() || command.has(Command::pubsub) ||
         (command.name == "script" && args.size() > 1 && !is_word(args[1], "flush"));
}

// MULTI is never refused, or the commands after it could run outside a transaction. The servers check WATCH.
std::optional<Need> need_of(const Caller& caller, const Command* command, const Args& args) {
  if (!caller.table || command == nullptr || command->has(Command::no_auth)) return std::nullopt;
  if (caller.sentinel) return Need::any_role;
  if (!command->has(Command::unqueued)) return needs_reader(*command, args) ? Need::reader : Need::any_role;
  if (command->name != "exec" || !caller.multi) return std::nullopt;
  const auto reads = [](const Step& step) { return needs_reader(*step.command, step.args); };
  return std::ranges::any_of(caller.multi->steps, reads) ? Need::reader : Need::any_role;
}

// Writes depend on the setting for keyspace events when they run, and scripts on the last flush.
bool needs_settings(const Caller& caller, const Command* command) {
  return caller.table && command != nullptr &&
         ((command->has(Command::write) && !caller.multi) || command->has(Command::script) || command->name == "exec" ||
          command->name == "script") &&
         caller.table->rights()->allows(Need::reader);
}

bool begins_node_scan(const Caller& caller, const Command& command, const Args& args) {
  return scans_node(caller, command) && (command.name != "scan" || args[1] == "0");
}

Prerequisite data_prerequisite(const Caller& caller, const Command& command, const Args& args) {
  const bool tracks = awaits_tracking(caller, command);
  if (begins_node_scan(caller, command, args))
    return tracks ? in_parallel<start_tracking, reread_gateways> : reread_gateways;
  const bool named = command.has(Command::script) || command.name == "script";
  if (!named || uncached_scripts(caller, command, args).empty()) return tracks ? start_tracking : nullptr;
  return tracks ? in_parallel<start_tracking, fetch_scripts> : fetch_scripts;
}

// The session's cached map shows only that the token was once valid.
void verify_login(const Table& table, Need need, const client::Done<base::Nothing>& done) {
  table.verify([table, need, done](const base::Status& verified) {
    if (!verified) return done(verified);
    const auto answer = [table, need, done] { done(table.rights()->allows(need)); };
    table.rights()->ready(need) ? answer() : table.rights()->refresh(answer);
  });
}

}  // namespace

base::Status check_rights(const Caller& caller, const Command* command, const Args& args) {
  const auto need = need_of(caller, command, args);
  auto allowed = need ? caller.table->rights()->allows(*need) : base::ok();
  if (need && allowed) allowed = caller.table->check_cached_map();
  if (!allowed) return base::fail(resp_error(allowed.error(), false));
  const auto& known = caller.gateway.settings.known();
  return known || !needs_settings(caller, command) ? base::ok() : known;
}

bool rights_known(const Caller& caller, const Command* command, const Args& args) {
  const auto need = need_of(caller, command, args);
  return (!need || caller.table->rights()->ready(*need)) &&
         (!needs_settings(caller, command) || caller.gateway.settings.ready(*caller.table));
}

// The copy of the table keeps the session open.
void refresh_rights(const CallerPtr& caller, const std::function<void()>& done) {
  const auto* command = caller->request != nullptr ? find_command(caller->request->front()) : nullptr;
  const auto then = [caller, table = *caller->table, command, done] {
    needs_settings(*caller, command) ? caller->gateway.settings.refresh(table, done) : done();
  };
  const auto need = command != nullptr ? need_of(*caller, command, *caller->request) : std::nullopt;
  need && caller->table->rights()->ready(*need) ? then() : caller->table->rights()->refresh(then);
}

Prerequisite prerequisite_of(const Caller& caller, const Command* command, const Args& args) {
  if (command == nullptr || !command->accepts(args.size())) return nullptr;
  if (const auto needed = caller.table ? data_prerequisite(caller, *command, args) : nullptr) return needed;
  return command->prerequisite != nullptr ? command->prerequisite(caller, args) : nullptr;
}

void await_earlier_requests(const CallerPtr&, const std::function<void()>& done) { done(); }

void authenticate(const CallerPtr& caller, const std::string& token, const Respond& done) {
  const auto& options = caller->gateway.options;
  const auto session = caller->gateway.sessions.open(token);
  if (!session) return done(base::fail(resp_error(session.error(), false)));
  const Table table(**session, options.table, options.timeout);
  (*session)->track_rights(options.table, report_timeout(table));
  const auto need = token.empty() ? Need::any_role : Need::login;
  verify_login(table, need, [caller, table, token, done](const base::Status& verified) {
    if (!verified) return done(base::fail(resp_error(verified.error(), false)));
    if (const auto id = base::sha256(token); caller->token_id != id) {
      if (caller->subscribed()) return done(refuse("unsubscribe before you change the token of a connection"));
      if (caller->gateway.tracker.covers(caller->id))
        return done(refuse("turn tracking off before you change the token of a connection"));
      caller->gateway.broker.leave(caller->id);
      caller->gateway.expiry_events.remove(caller->id);
      caller->token_id = id;
    }
    caller->table.emplace(table);
    caller->token = token;
    done(Reply::ok());
  });
}

void refresh_access(const CallerPtr& caller, const std::function<void()>& done) {
  read_access(*caller->table, [caller, done](const base::Result<model::TableAccess>& access) {
    auto& state = caller->gateway;
    state.standby_checked = state.loop.now();
    if (access) state.standby = access->closed.value_or(state.standby);
    caller->is_operator = access && access->is_operator;
    done();
  });
}

}  // namespace cantle::respgate
