// CLIENT. A caller sees and ends only the connections that it manages; see Caller::manages().
#include "cmd/respgate/commands/clients.h"

#include <algorithm>
#include <set>

#include "cmd/respgate/commands/dispatch.h"
#include "cmd/respgate/commands/tracking.h"
#include "cmd/respgate/server/access.h"
#include "cmd/respgate/server/prerequisites.h"
#include "cmd/respgate/shared/records.h"
#include "lib/common/io/loop.h"
#include "lib/gateway/table_rights.h"

namespace cantle::respgate {

namespace {

constexpr size_t kClientNameMax = 1024;

struct ClientFilter {
  std::set<uint64_t> ids{};  // empty: any
  std::optional<std::string> address{}, type{};
  bool skip_self = false;
  int64_t age_seconds = 0;  // at least
};

// Clients split the lines of CLIENT LIST at blanks and equals signs, which the peer of a Unix socket contains.
std::string client_address(const Caller& peer) {
  auto address = peer.peer;
  std::ranges::replace(address, '=', ':');
  return address;
}

std::vector<uint64_t> find_clients(const Caller& caller, const ClientFilter& filter) {
  std::vector<uint64_t> found;
  for (const auto& [id, other] : caller.gateway.clients)
    if (caller.manages(other->token_id) && other->sentinel == caller.sentinel &&
        (filter.ids.empty() || filter.ids.contains(id)) &&
        (!filter.address || filter.address == client_address(*other)) &&
        (!filter.type || filter.type == (other->subscribed() ? "pubsub" : "normal")) &&
        base::to_ms(caller.gateway.loop.now() - other->connected) / 1000 >= filter.age_seconds &&
        !(filter.skip_self && other == &caller))
      found.push_back(id);
  return found;
}

base::Result<std::string> client_type_arg(const std::string& arg) {
  for (const auto* type : {"normal", "pubsub", "master", "replica", "slave"})
    if (is_word(arg, type)) return std::string(type);
  return refuse("Unknown client type '" + arg.substr(0, 128) + "'");
}

std::string describe_client(const Caller& peer) {
  const auto& names = peer.subscriptions().of(peer.id).names;
  const auto now = peer.gateway.loop.now();
  std::string flags;
  if (peer.subscribed()) flags += 'P';
  if (peer.multi) flags += 'x';
  if (peer.ticket != 0) flags += 'b';
  if (peer.tracking) flags += 't';
  if (peer.tracking && peer.tracking->broadcast) flags += 'B';
  if (peer.quit) flags += 'c';
  if (peer.peer.starts_with("unix:")) flags += 'U';
  const auto number = [](const char* field, auto value) { return field + std::to_string(value); };
  const auto queued = peer.multi ? peer.multi->bytes : 0;
  return number("id=", peer.id) + " addr=" + client_address(peer) + " name=" + peer.name +
         number(" age=", base::to_ms(now - peer.connected) / 1000) +
         number(" idle=", base::to_ms(now - peer.active) / 1000) + " flags=" + (flags.empty() ? "N" : flags) +
         number(" db=", peer.db ? int{*peer.db} : -1) + number(" sub=", names[Subscriptions::channel].size()) +
         number(" psub=", names[Subscriptions::pattern].size()) + number(" ssub=", names[Subscriptions::shard].size()) +
         number(" multi=", peer.multi ? std::ssize(peer.multi->steps) : -1) +
         number(" qbuf=", peer.link.input_bytes()) +
         // These describe buffers that only Redis has, but redis-py fails without them.
         " qbuf-free=0 argv-mem=0 obl=0 oll=0" + number(" multi-mem=", queued) +
         number(" omem=", peer.link.output_bytes()) +
         number(" tot-mem=", peer.link.input_bytes() + queued + peer.link.output_bytes()) +
         " cmd=" + std::string(peer.last_command) + " user=default" + number(" resp=", peer.resp3 ? 3 : 2) +
         " lib-name=" + peer.library + " lib-ver=" + peer.library_version + "\n";
}

// A named client, as other gateways list it.
struct ListedClient {
  uint64_t id = 0;
  std::string principal{}, address{}, name{};
  bool subscribed = false;
  base::WallMs connected_ms = 0;
  CANTLE_FIELDS(id, principal, address, name, subscribed, connected_ms)
};

std::string describe_listed(const ListedClient& client, base::WallMs now) {
  return "id=" + std::to_string(client.id) + " addr=" + client.address + " name=" + client.name +
         " age=" + std::to_string((now - std::min(now, client.connected_ms)) / 1000) +
         " flags=" + (client.subscribed ? "P" : "N") + " user=default\n";
}

std::string list_other_gateways(const Caller& caller, const ClientFilter& filter) {
  std::map<uint64_t, std::string> lines;
  for (const auto& entry : caller.remote_clients) {
    const auto client = decode_shared<ListedClient>(entry);
    if ((caller.is_operator || client.principal == caller.table->principal()) &&
        (filter.ids.empty() || filter.ids.contains(client.id)) &&
        (!filter.type || filter.type == (client.subscribed ? "pubsub" : "normal")))
      lines[client.id] = describe_listed(client, caller.gateway.loop.wall_ms());
  }
  std::string text;
  for (const auto& line : lines) text += line.second;
  return text;
}

// CLIENT LIST shows such a client, so "not found" would mislead.
base::Status check_own_client(const Caller& caller, uint64_t id) {
  for (const auto& entry : caller.remote_clients)
    if (const auto client = decode_shared<ListedClient>(entry);
        client.id == id && (caller.is_operator || client.principal == caller.table->principal()))
      return refuse("client " + std::to_string(id) + " is connected to another gateway; send the command there");
  return base::ok();
}

Outcome client_info(Caller& caller, const Args&) {
  return Reply{.kind = Reply::Kind::verbatim, .text = "txt:" + describe_client(caller)};
}

Outcome client_list(Caller& caller, const Args& args) {
  ClientFilter filter;
  if (args.size() == 4 && is_word(args[2], "type")) {
    TRY_ASSIGN(filter.type, client_type_arg(args[3]));
  } else if (args.size() > 3 && is_word(args[2], "id")) {
    for (const auto& arg : std::span(args).subspan(3)) {
      TRY_ASSIGN(const auto id, integer_arg(arg, INT64_MIN, "Invalid client ID"));
      filter.ids.insert(static_cast<uint64_t>(id));
    }
  } else if (args.size() > 2) {
    return syntax_error();
  }
  Reply out{.kind = Reply::Kind::verbatim, .text = "txt:"};
  for (const auto id : find_clients(caller, filter)) {
    out.text += describe_client(*caller.gateway.clients.at(id));
    if (out.oversized()) return refuse("the reply is larger than 64 MiB; select clients with TYPE or ID");
  }
  out.text += list_other_gateways(caller, filter);
  return out;
}

base::Result<ClientFilter> kill_filter(const Args& args) {
  if (args.size() == 3) return ClientFilter{.address = args[2]};
  if (args.size() % 2 != 0) return syntax_error();
  ClientFilter filter{.skip_self = true};
  for (size_t i = 2; i < args.size(); i += 2) {
    const auto& value = args[i + 1];
    if (is_word(args[i], "id")) {
      TRY_ASSIGN(const auto id, integer_arg(value, 1, "client-id should be greater than 0"));
      filter.ids = {static_cast<uint64_t>(id)};
    } else if (is_word(args[i], "type")) {
      TRY_ASSIGN(filter.type, client_type_arg(value));
    } else if (is_word(args[i], "addr")) {
      filter.address = value;
    } else if (is_word(args[i], "maxage")) {
      TRY(integer_arg(value, INT64_MIN, "maxage is not an integer or out of range"));
      TRY_ASSIGN(filter.age_seconds, integer_arg(value, 1, "maxage should be greater than 0"));
    } else if (is_word(args[i], "user")) {
      if (value != "default") return refuse("No such user '" + value.substr(0, 128) + "'");
    } else if (is_word(args[i], "skipme") && (is_word(value, "yes") || is_word(value, "no"))) {
      filter.skip_self = is_word(value, "yes");
    } else {
      return is_word(args[i], "laddr") ? refuse("LADDR is not supported; use ID, ADDR or TYPE") : syntax_error();
    }
  }
  return filter;
}

Outcome client_kill(Caller& caller, const Args& args) {
  TRY_ASSIGN(const auto filter, kill_filter(args));
  for (const auto id : filter.ids) TRY(check_own_client(caller, id));
  const auto ids = find_clients(caller, filter);
  for (const auto id : ids) {
    if (id == caller.id)
      caller.quit = true;
    else if (const auto other = caller.gateway.clients.find(id); other != caller.gateway.clients.end())
      other->second->link.close();
  }
  if (args.size() > 3) return Reply::integer(ids.size());
  return ids.empty() ? Outcome(refuse("No such client")) : Reply::ok();
}

Outcome client_unblock(Caller& caller, const Args& args) {
  if (args.size() > 4) return arity_error("client|unblock");
  const bool with_error = args.size() == 4 && !is_word(args[3], "timeout");
  if (with_error && !is_word(args[3], "error")) return refuse("CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  TRY_ASSIGN(const auto id, integer_arg(args[2]));
  TRY(check_own_client(caller, static_cast<uint64_t>(id)));
  const auto ids = find_clients(caller, {.ids = {static_cast<uint64_t>(id)}});
  const auto ticket = ids.empty() ? 0 : caller.gateway.clients.at(ids[0])->ticket;
  if (ticket != 0)
    caller.gateway.blocker.interrupt(
        ticket, with_error ? Reply::error("UNBLOCKED client unblocked via CLIENT UNBLOCK") : Reply::null_array());
  return Reply::integer(ticket != 0);
}

Outcome client_reply(Caller& caller, const Args& args) {
  const auto mode = lower(args[2]);
  if (mode != "on" && mode != "off" && mode != "skip") return syntax_error();
  if (mode != "skip") caller.muted = mode == "off";
  caller.replies_to_skip = mode == "skip" ? 2 : 0;  // its own and the next
  return Reply::ok();
}

Outcome client_setinfo(Caller& caller, const Args& args) {
  if (is_word(args[2], "lib-name")) return set_label(caller.library, args[3]);
  if (is_word(args[2], "lib-ver")) return set_label(caller.library_version, args[3]);
  return refuse("Unrecognized option '" + args[2].substr(0, 128) + "'");
}

// Reads are never recorded, so every connection already behaves as with ON.
Outcome client_no_touch(Caller&, const Args& args) {
  if (!is_word(args[2], "on") && !is_word(args[2], "off")) return syntax_error();
  return Reply::ok();
}

Outcome client_id(Caller& caller, const Args&) { return Reply::integer(caller.id); }
Outcome client_setname(Caller& caller, const Args& args) {
  TRY(set_label(caller.name, args[2]));
  caller.announce();
  return Reply::ok();
}
Outcome client_getname(Caller& caller, const Args&) {
  return Reply::bulk_or_null(caller.name.empty() ? nullptr : &caller.name);
}

Outcome client_command(Caller& caller, const Args& args) {
  static constexpr SubcommandRow<LocalHandler> kRows[] = {
      {"CACHING YES|NO", 3, client_caching},
      {"GETNAME", 2, client_getname},
      {"GETREDIR", 2, client_getredir},
      {"ID", 2, client_id},
      {"INFO", 2, client_info},
      {"KILL address | [ID id] [ADDR address] [TYPE type] [USER default] [MAXAGE seconds] [SKIPME YES|NO]", -3,
       client_kill},
      {"LIST [TYPE type | ID id ...]", -2, client_list},
      {"NO-TOUCH ON|OFF", 3, client_no_touch},
      {"REPLY ON|OFF|SKIP", 3, client_reply},
      {"SETINFO LIB-NAME|LIB-VER value", 4, client_setinfo},
      {"SETNAME name", 3, client_setname},
      {"TRACKING ON|OFF [REDIRECT id] [BCAST] [PREFIX prefix ...] [OPTIN|OPTOUT] [NOLOOP]", -3, client_tracking},
      {"TRACKINGINFO", 2, client_trackinginfo},
      {"UNBLOCK id [TIMEOUT|ERROR]", -3, client_unblock},
  };
  auto outcome = dispatch_subcommand(kRows, args, caller, args);
  caller.remote_clients = {};
  return outcome;
}

Prerequisite before_client(const Caller&, const Args& args) {
  if (is_word(args[1], "list") || is_word(args[1], "kill") || is_word(args[1], "unblock"))
    return in_parallel<refresh_access, read_remote_clients>;
  return is_word(args[1], "tracking") ? await_earlier_requests : nullptr;
}

}  // namespace

Outcome set_label(std::string& label, const std::string& text) {
  if (!std::ranges::all_of(text, [](char c) { return c >= '!' && c <= '~'; }))
    return refuse("Client names cannot contain spaces, newlines or special characters.");
  if (text.size() > kClientNameMax) return refuse("Client names are limited to 1024 bytes.");
  label = text;
  return Reply::ok();
}

std::string census_entry(const Caller& caller) {
  if (caller.name.empty() || !caller.table || caller.sentinel || !caller.gateway.clients.contains(caller.id)) return {};
  return wire::encode(ListedClient{caller.id, caller.table->principal(), client_address(caller), caller.name,
                                   caller.subscribed(), caller.connected_ms});
}

// Without an answer, the list has only this gateway's clients.
void read_remote_clients(const CallerPtr& caller, const std::function<void()>& done) {
  if (caller->cluster || caller->sentinel) return done();
  auto& state = caller->gateway;
  const auto read = [caller, self = state.membership.self().id](View& view) {
    caller->remote_clients.clear();
    for (const auto& entry : RemoteCensus(view.workspace, self).all(kClientItem))
      caller->remote_clients.push_back(entry.first);
    return Reply::ok();
  };
  // An operator need not be a reader.
  const bool may_read = caller->table->rights()->allows(gateway::TableRights::Need::reader).has_value();
  const auto table = may_read ? caller->table->with_timeout(report_timeout(*caller->table)) : state.membership.table();
  table.verify([&state, table, read, done](const base::Status& verified) {
    verified ? transact_shared(state.executor, table, read, [done](const Outcome&) { done(); }) : done();
  });
}

Commands client_commands() {
  return {{.name = "client", .arity = -2, .handler = client_command, .prerequisite = before_client}};
}

}  // namespace cantle::respgate
