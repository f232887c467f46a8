#include "cmd/respgate/commands/tracking.h"

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/server/prerequisites.h"

namespace cantle::respgate {

namespace {

constexpr size_t kTrackedPrefixesMax = 1000, kTrackedPrefixBytesMax = 1024;

// `provided`: the others are from the same command.
base::Status add_prefix(std::set<std::string>& prefixes, const std::string& prefix, bool provided) {
  if (prefix.size() > kTrackedPrefixBytesMax || prefixes.size() >= kTrackedPrefixesMax)
    return refuse("a client is limited to 1000 prefixes of 1024 bytes");
  for (const auto& other : prefixes)
    if (other != prefix && (other.starts_with(prefix) || prefix.starts_with(other)))
      return refuse("Prefix '" +
                    (provided ? other + "' overlaps with another provided prefix '" + prefix
                              : prefix + "' overlaps with an existing prefix '" + other) +
                    "'. Prefixes for a single client must not overlap.");
  prefixes.insert(prefix);
  return base::ok();
}

base::Result<uint64_t> redirect_arg(const Caller& caller, const std::string& arg) {
  TRY_ASSIGN(const auto id, integer_arg(arg));
  const auto target = caller.gateway.clients.find(static_cast<uint64_t>(id));
  if (target != caller.gateway.clients.end() && target->second->token_id == caller.token_id &&
      !target->second->sentinel)
    return target->first;
  return refuse("The client ID you want redirect to does not exist");
}

base::Result<Tracking> tracking_options(const Caller& caller, const Args& args) {
  Tracking options;
  for (size_t i = 3; i < args.size(); ++i) {
    const auto word = lower(args[i]);
    if (word == "redirect" && i + 1 < args.size()) {
      if (options.redirect != 0) return refuse("A client can only redirect to a single other client");
      TRY_ASSIGN(options.redirect, redirect_arg(caller, args[++i]));
    } else if (word == "prefix" && i + 1 < args.size()) {
      TRY(add_prefix(options.prefixes, args[++i], true));
    } else if (word == "bcast" || word == "noloop") {
      (word == "bcast" ? options.broadcast : options.noloop) = true;
    } else if (word == "optin" || word == "optout") {
      (word == "optin" ? options.optin : options.optout) = true;
    } else {
      return syntax_error();
    }
  }
  return options;
}

base::Status check_tracking(const Tracking& wanted, const std::optional<Tracking>& current) {
  if (!wanted.broadcast && !wanted.prefixes.empty()) return refuse("PREFIX option requires BCAST mode to be enabled");
  const std::string switching =
      " before disabling tracking for this client, and then re-enabling it with a different mode.";
  if (current && current->broadcast != wanted.broadcast)
    return refuse("You can't switch BCAST mode on/off" + switching);
  if (wanted.broadcast && (wanted.optin || wanted.optout))
    return refuse("OPTIN and OPTOUT are not compatible with BCAST");
  if (wanted.optin && wanted.optout) return refuse("You can't specify both OPTIN mode and OPTOUT mode");
  if (current && ((wanted.optin && current->optout) || (wanted.optout && current->optin)))
    return refuse("You can't switch OPTIN/OPTOUT mode" + switching);
  return base::ok();
}

void start_broadcast(const CallerPtr& caller, const Respond& done) {
  caller->gateway.tracker.join(*caller, [caller, done](const base::Status& joined) {
    if (joined) return done(Reply::ok());
    caller->stop_tracking();
    done(base::fail(joined.error()));
  });
}

}  // namespace

Outcome client_tracking(Caller& caller, const Args& args) {
  if (caller.sentinel) return refuse("the Sentinel port has no keys to track; use the data port");
  TRY_ASSIGN(auto options, tracking_options(caller, args));
  if (is_word(args[2], "off")) {
    caller.stop_tracking();
    return Reply::ok();
  }
  if (!is_word(args[2], "on")) return syntax_error();
  TRY(check_tracking(options, caller.tracking));
  auto prefixes = caller.tracking ? caller.tracking->prefixes : std::set<std::string>();
  for (const auto& prefix : options.prefixes) TRY(add_prefix(prefixes, prefix, false));
  options.prefixes = options.broadcast && options.prefixes.empty() ? std::set<std::string>{""} : std::move(prefixes);
  if (options.broadcast) caller.followups.emplace_back(start_broadcast);
  caller.tracking = std::move(options);
  return Reply::ok();
}

Outcome client_caching(Caller& caller, const Args& args) {
  auto& tracking = caller.tracking;
  if (!tracking)
    return refuse(
        "CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled");
  const bool yes = is_word(args[2], "yes");
  if (!yes && !is_word(args[2], "no")) return syntax_error();
  if (yes && !tracking->optin)
    return refuse("CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.");
  if (!yes && !tracking->optout)
    return refuse("CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
  tracking->caching = true;
  return Reply::ok();
}

Outcome client_getredir(Caller& caller, const Args&) {
  return Reply::integer(caller.tracking ? static_cast<int64_t>(caller.tracking->redirect) : -1);
}

Outcome client_trackinginfo(Caller& caller, const Args& args) {
  const auto t = caller.tracking.value_or(Tracking());
  const auto target = caller.gateway.clients.find(t.redirect);
  Args flags{caller.tracking ? "on" : "off"};
  for (const auto& [flag, applies] :
       {std::pair{"bcast", t.broadcast},
        {"optin", t.optin},
        {"caching-yes", t.optin && t.caching},
        {"optout", t.optout},
        {"caching-no", t.optout && t.caching},
        {"noloop", t.noloop},
        {"broken_redirect", t.redirect != 0 && (target == caller.gateway.clients.end() || target->second->quit)}})
    if (applies) flags.emplace_back(flag);
  return Reply::map({Reply::bulk("flags"), Reply::bulks(flags, Reply::Kind::set), Reply::bulk("redirect"),
                     reply_of(client_getredir(caller, args)), Reply::bulk("prefixes"), Reply::bulks(t.prefixes)});
}

}  // namespace cantle::respgate
