// Handshakes and the state of a connection.
#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/commands/clients.h"
#include "cmd/respgate/protocol/version.h"
#include "cmd/respgate/server/prerequisites.h"
#include "lib/common/io/loop.h"

namespace cantle::respgate {

namespace {

constexpr base::Duration kGreetingRoleAge = std::chrono::seconds(1);

Outcome ping(const Call& call) {
  if (call.args.size() > 2) return arity_error("ping");
  return call.args.size() == 2 ? Reply::bulk(call.args[1]) : Reply::status("PONG");
}

// admit() changes the database according to the reply.
Outcome select_db(Caller&, const Args& args) {
  TRY(database_arg(args[1]));
  return Reply::ok();
}

Outcome quit(Caller& caller, const Args&) {
  caller.quit = true;
  return Reply::ok();
}

Outcome reset(Caller& caller, const Args&) {
  caller.unwatch();
  caller.multi.reset();
  caller.snapshot.reset();
  caller.table.reset();
  caller.name.clear();
  caller.token.clear();
  caller.token_id.reset();
  caller.gateway.broker.leave(caller.id);
  caller.gateway.expiry_events.remove(caller.id);
  caller.stop_tracking();
  caller.announce();
  caller.db = caller.replies_to_skip = 0;
  caller.resp3 = caller.muted = caller.reads_replicas = false;
  return Reply::status("RESET");
}

void log_in(const std::shared_ptr<Caller>& caller, const std::string& token, const Respond& done) {
  const base::Error wrong(base::Code::denied, "WRONGPASS invalid username-password pair or user is disabled.");
  if (token.size() > gateway::kTokenMax) return done(base::fail(wrong));
  authenticate(caller, token, [done, wrong](const Outcome& outcome) {
    done(!outcome && outcome.error().text.starts_with("NOAUTH") ? base::fail(wrong) : outcome);
  });
}

void auth(const std::shared_ptr<Caller>& caller, const Args& args, const Respond& done) {
  args.size() > 3 ? done(syntax_error()) : log_in(caller, args.back(), done);
}

void check_readiness(const std::shared_ptr<Caller>& caller, const Args&, const Respond& done) {
  caller->gateway.readiness.check([done](const base::Status& ready) {
    done(ready ? Reply::ok() : Reply::error("TRYAGAIN " + ready.error().text));
  });
}

struct Greeting {
  std::optional<bool> resp3{};
  std::optional<std::string> token{}, name{};
};

base::Result<Greeting> hello_options(const Args& args) {
  Greeting greeting;
  if (args.size() == 1) return greeting;
  TRY_ASSIGN(const auto version, integer_arg(args[1], INT64_MIN, "Protocol version is not an integer or out of range"));
  if (version != 2 && version != 3) return base::fail(base::Code::invalid, "NOPROTO unsupported protocol version");
  greeting.resp3 = version == 3;
  for (size_t i = 2; i < args.size(); ++i) {
    if (is_word(args[i], "auth") && i + 2 < args.size())
      greeting.token = args[i += 2];
    else if (is_word(args[i], "setname") && i + 1 < args.size())
      TRY(set_label(greeting.name.emplace(), args[++i]));
    else
      return refuse("Syntax error in HELLO option '" + args[i].substr(0, 128) + "'");
  }
  return greeting;
}

Reply hello_reply(const Caller& caller) {
  const auto text = Reply::bulk;
  auto reply = Reply::map({text("server"), text("redis"), text("version"), text(kRedisVersion), text("proto"),
                           Reply::integer(caller.resp3 ? 3 : 2), text("id"), Reply::integer(caller.id), text("mode"),
                           text(caller.mode())});
  if (!caller.sentinel) reply.add_pair(text("role"), text(caller.reports_replica() ? "replica" : "master"), false);
  reply.add_pair(text("modules"), Reply::array(), false);
  return reply;
}

void hello(const std::shared_ptr<Caller>& caller, const Args& args, const Respond& done) {
  const auto options = hello_options(args);
  if (!options) return done(base::fail(options.error()));
  const auto greet = [caller, greeting = *options, done](const Outcome& admitted) {
    const bool for_discovery = !admitted && !caller->table && caller->gateway.options.open_discovery &&
                               admitted.error().text.starts_with("NOAUTH");
    if (!admitted && !for_discovery) return done(admitted);
    caller->resp3 = greeting.resp3.value_or(caller->resp3);
    caller->name = greeting.name.value_or(caller->name);
    caller->announce();
    const auto answer = [caller, done] { done(hello_reply(*caller)); };
    if (for_discovery) return answer();
    const auto checked = caller->gateway.standby_checked;
    checked && caller->gateway.loop.now() - *checked < kGreetingRoleAge ? answer() : refresh_access(caller, answer);
  };
  if (options->token) return log_in(caller, *options->token, greet);
  authenticate(caller, caller->token, greet);
}

// Earlier requests still need the token.
Prerequisite before_reset(const Caller&, const Args&) { return await_earlier_requests; }

}  // namespace

Commands connection_commands() {
  return {
      {"auth", -2, Command::no_auth, kNoKeys, auth},
      {"echo", 2, 0, kNoKeys, ping},
      {"hello", -1, Command::no_auth, kNoKeys, hello},
      {"ping", -1, Command::when_subscribed, kNoKeys, ping},
      {"quit", -1, Command::no_auth | Command::unqueued | Command::when_subscribed, kNoKeys, quit},
      {"ready", 1, Command::no_auth, kNoKeys, check_readiness},
      {.name = "reset",
       .arity = 1,
       .flags = Command::no_auth | Command::unqueued | Command::when_subscribed,
       .handler = reset,
       .prerequisite = before_reset},
      {.name = "select", .arity = 2, .handler = select_db},
  };
}

}  // namespace cantle::respgate
