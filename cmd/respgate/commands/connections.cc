// Handshakes and the state of a connection.
#include <algorithm>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/server/caller.h"

namespace cantle::respgate {

namespace {

constexpr size_t kClientNameMax = 1024;

Outcome ping(const Call& call) {
  if (call.args.size() > 2) return arity_error("ping");
  return call.args.size() == 2 ? Reply::bulk(call.args[1]) : Reply::status("PONG");
}

Outcome select_db(const Call& call) { return select_database(call.args); }

Outcome quit(Caller& caller, const Args&) {
  caller.quit = true;
  return Reply::ok();
}

Outcome reset(Caller& caller, const Args&) {
  caller.unwatch();
  caller.multi.reset();
  caller.table.reset();
  caller.name.clear();
  caller.resp3 = caller.select_refused = false;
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

Outcome set_label(std::string& label, const std::string& text) {
  if (!std::ranges::all_of(text, [](char c) { return c >= '!' && c <= '~'; }))
    return refuse("Client names cannot contain spaces, newlines or special characters.");
  if (text.size() > kClientNameMax) return refuse("Client names are limited to 1024 bytes.");
  label = text;
  return Reply::ok();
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

void hello(const std::shared_ptr<Caller>& caller, const Args& args, const Respond& done) {
  const auto options = hello_options(args);
  if (!options) return done(base::fail(options.error()));
  const auto greet = [caller, greeting = *options, done](const Outcome& admitted) {
    if (!admitted) return done(admitted);
    caller->resp3 = greeting.resp3.value_or(caller->resp3);
    caller->name = greeting.name.value_or(caller->name);
    const auto text = Reply::bulk;
    done(Reply::map({text("server"), text("redis"), text("version"), text(kRedisVersion), text("proto"),
                     Reply::integer(caller->resp3 ? 3 : 2), text("id"), Reply::integer(caller->id), text("mode"),
                     text("standalone"), text("role"), text("master"), text("modules"), Reply::array()}));
  };
  if (options->token) return log_in(caller, *options->token, greet);
  caller->table ? greet(Reply::ok()) : authenticate(caller, "", greet);
}

Outcome client_command(Caller& caller, const Args& args) {
  const auto is = [&](const char* word, size_t count) { return is_word(args[1], word) && args.size() == count; };
  if (is("id", 2)) return Reply::integer(caller.id);
  if (is("getname", 2)) return Reply::bulk_or_null(caller.name.empty() ? nullptr : &caller.name);
  if (is("setname", 3)) return set_label(caller.name, args[2]);
  if (is("setinfo", 4) && is_word(args[2], "lib-name")) return set_label(caller.library, args[3]);
  if (is("setinfo", 4) && is_word(args[2], "lib-ver")) return set_label(caller.library_version, args[3]);
  if (!is("info", 2)) return subcommand_error(args);
  return Reply{.kind = Reply::Kind::verbatim,
               .text = "txt:id=" + std::to_string(caller.id) + " addr=" + caller.peer + " name=" + caller.name +
                       " db=0 resp=" + (caller.resp3 ? "3" : "2") + " lib-name=" + caller.library +
                       " lib-ver=" + caller.library_version + "\n"};
}

}  // namespace

Outcome select_database(const Args& args) {
  if (args.size() != 2) return arity_error("select");
  TRY_ASSIGN(const auto db, integer_arg(args[1]));
  if (db != 0) return refuse("DB index is out of range");
  return Reply::ok();
}

tl::unexpected<base::Error> no_database_error() {
  return refuse("no database is selected, because SELECT failed; only database 0 exists, so send SELECT 0");
}

Commands connection_commands() {
  return {
      {"auth", -2, Command::no_auth, kNoKeys, auth},
      {"client", -2, 0, kNoKeys, client_command},
      {"echo", 2, 0, kNoKeys, ping},
      {"hello", -1, Command::no_auth, kNoKeys, hello},
      {"ping", -1, 0, kNoKeys, ping},
      {"quit", -1, Command::no_auth | Command::unqueued, kNoKeys, quit},
      {"reset", 1, Command::no_auth | Command::unqueued, kNoKeys, reset},
      {"select", 2, 0, kNoKeys, select_db},
  };
}

}  // namespace cantle::respgate
