// What each port offers, and what Sentinel and Cluster share.
#include "cmd/respgate/commands/discovery.h"

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/server/prerequisites.h"
#include "cmd/respgate/shared/records.h"

namespace cantle::respgate {

const Command* find_command_on_port(const Caller& caller, std::string_view name) {
  static const std::set<std::string_view> kOnSentinelPort{"auth",       "client",       "hello",      "info",  "ping",
                                                          "psubscribe", "punsubscribe", "quit",       "ready", "role",
                                                          "sentinel",   "subscribe",    "unsubscribe"};
  const auto* command = find_command(name);
  if (command == nullptr) return nullptr;
  if (caller.sentinel) return kOnSentinelPort.contains(command->name) ? command : nullptr;
  return caller.gateway.membership.addresses().sentinel_port != 0 && command->name == "sentinel" ? nullptr : command;
}

std::string wrong_port_advice(const Caller& caller, std::string_view name) {
  if (find_command(name) == nullptr) return "";
  const auto& own = caller.gateway.membership.addresses();
  return caller.sentinel ? "(this is the Sentinel port; data is on port " + std::to_string(own.port) + ")"
                         : "(Sentinel is on port " + std::to_string(own.sentinel_port) + ")";
}

bool is_discovery_request(const Caller& caller, const Command* command, const Args& args) {
  const auto name = command != nullptr ? command->name : "";
  if (name == "subscribe" || name == "psubscribe")
    return caller.sentinel || std::all_of(args.begin() + 1, args.end(),
                                          [](const auto& arg) { return arg == "*" || is_sentinel_event(arg); });
  if (name == "client" && args.size() > 1)  // parts of the clients' handshakes
    return is_word(args[1], "setinfo") || is_word(args[1], "setname") || is_word(args[1], "maint_notifications");
  if (name == "info" || name == "role") return caller.sentinel;
  return name == "sentinel" || (name == "ping" && args.size() == 1) || name == "unsubscribe" || name == "punsubscribe";
}

void read_gateways(const std::shared_ptr<Caller>& caller, const std::function<void()>& done) {
  caller->gateway.membership.discover(false, done);
}

void reread_gateways(const std::shared_ptr<Caller>& caller, const std::function<void()>& done) {
  caller->gateway.membership.reload(done);
}

base::Status edit_roster(Caller& caller, std::function<void(Roster&, const Gateways&)> edit) {
  if (!caller.table) return base::fail(base::Code::denied, "NOAUTH Authentication required.");
  const auto change = [edit = std::move(edit)](View& view) {
    auto roster = roster_of(view.workspace, view.internal(kRosterRecord));
    edit(roster, directory_of(view.workspace, view.internal(kDirectoryRecord)).gateways);
    view.put_internal(kRosterRecord, wire::encode(roster));
    return Reply::ok();
  };
  caller.followups.emplace_back([change](const CallerPtr& self, const Respond& done) {
    transact_shared(self->gateway.executor, *self->table, change, [self, done](const Outcome& outcome) {
      self->gateway.membership.reload([done, outcome] { done(outcome); });
    });
  });
  return base::ok();
}

}  // namespace cantle::respgate
