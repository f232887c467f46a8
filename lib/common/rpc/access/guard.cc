#include "lib/common/rpc/access/guard.h"

#include "lib/common/base/printable.h"
#include "lib/common/model/access/rules.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/messages/txn_messages.h"
#include "lib/common/rpc/access/params.h"
#include "lib/common/wire/codec.h"

namespace cantle::rpc {

namespace access = model::access;

namespace {

std::unexpected<base::Error> denial(std::string text, const char* detail) {
  base::Error error(base::Code::denied, std::move(text));
  error.detail = detail;
  return base::fail(std::move(error));
}

std::string txn_objection(const access::Principal& who, std::string_view params) {
  const auto request = wire::decode<model::TxnRequest>(params);
  if (!request || request->ops.empty()) return "txn must have a valid list of operations";
  const bool reserves = request->reservation && request->reservation->hold_ms != 0;
  for (const auto& op : request->ops) {
    const access::Rule rule{reserves || model::is_write(op.op) ? access::kWriter : access::kReader};
    if (!model::validate_table_name(op.table) || !access::allows(who, rule, op.table))
      return "txn requires the " + access::least_role(rule) + " role on table " + base::excerpt(op.table);
  }
  return {};
}

// A reservation delays writers, so a reader may not take one.
bool is_reserving_scan(const Call& call) {
  if (call.method != kRpc.scan) return false;
  const auto request = wire::decode<model::ScanRequest>(call.params);
  return request && request->reservation;
}

// Why the call is not allowed, or an empty string if it is.
std::string objection(const access::Principal& who, const Call& call, bool registered) {
  const auto rule =
      is_reserving_scan(call) ? access::Rule{access::kWriter | access::kServer} : access::rule_for(call.method);
  if (access::allows_all_tables(who, rule)) return {};
  // During a rolling upgrade, servers and tools rely on the "unknown method" error.
  if (!registered && (who.is_server || who.is_operator)) return {};
  if (rule.roles == 0) return "no role may call " + base::excerpt(call.method);
  if (call.method == kRpc.txn || call.method == kRpc.txn_add) return txn_objection(who, call.params);
  std::string scope;
  if ((rule.roles & (access::kReader | access::kWriter)) != 0) {
    const auto table = table_field(call.params);
    if (!table) return std::string(call.method) + " must have exactly one 'table' field";
    // A prefix grant must not match a name such as "logs/../secret".
    if (model::validate_table_name(*table) && access::allows(who, rule, *table)) return {};
    scope = " on table " + base::excerpt(*table);
  }
  return std::string(call.method) + " requires the " + access::least_role(rule) + " role" + scope;
}

std::string login_advice(const access::Credentials& credentials) {
  if (!credentials.certificate.empty())
    return "certificate " + base::excerpt(credentials.certificate) + " is not in the roles file";
  if (credentials.uid)
    return "no token was sent, and user " + std::to_string(*credentials.uid) + " is not in the roles file";
  return "no token was sent";
}

// Fails unless the new principal allows everything that the connection may have started.
bool switch_principal(Login& login, access::PrincipalPtr next) {
  if (login.served && !next->has_roles_of(*login.principal)) login.tolerated = true;
  if (login.tolerated && !next->permissive) return false;
  login.principal = std::move(next);
  return true;
}

}  // namespace

void Guard::set_policy(access::Policy policy) {
  policy_ = std::move(policy);
  logged_.clear();
  would_deny_ = 0;
  if (changed_) changed_();
}

AccessStatus Guard::status() const { return {policy_ ? policy_->checksum : "", 0, would_deny_, {}, {}}; }

base::Status Guard::log_in(Login& login, access::Credentials credentials, const Caller& caller, base::Instant now) {
  if (policy_) {
    auto principal = policy_->identify(credentials);
    if (!principal) {
      audit_denial("denied", access::kAnonymous, caller, "unknown token", now);
      return denial("the token is unknown or has been revoked", kUnauthenticated);
    }
    if (!switch_principal(login, std::move(principal)))
      return denial("cannot change the principal of a connection that is in use; open a new one", kForbidden);
  }
  login.credentials = std::move(credentials);
  return base::ok();
}

bool Guard::refresh(Login& login) const {
  auto principal = policy_->identify(login.credentials);
  return principal && switch_principal(login, std::move(principal));
}

base::Status Guard::check(Login& login, const Call& call, bool registered, base::Instant now) {
  const auto& who = *login.principal;
  if (const auto reason = objection(who, call, registered); !reason.empty()) {
    audit_denial(who.permissive ? "would-deny" : "denied", who.name, call.caller, reason, now);
    if (!who.permissive && who.anonymous())
      return denial("not authenticated: " + reason + "; " + login_advice(login.credentials), kUnauthenticated);
    if (!who.permissive) return denial("permission denied for " + who.name + ": " + reason, kForbidden);
    ++would_deny_;
    login.tolerated = true;
  }
  login.served = true;
  return base::ok();
}

void Guard::audit_denial(std::string_view event, std::string_view principal, const Caller& caller,
                         const std::string& reason, base::Instant now) {
  if (now >= window_end_) {
    window_end_ = now + kDenialWindow;
    logged_.clear();
  }
  auto& reasons = logged_[std::string(principal)];
  if (audit_ && reasons.size() < kDenialsLogged && reasons.insert(reason).second)
    audit_(event, {{"principal", principal}, {"peer", caller.peer}, {"reason", reason}});
}

uint64_t Guard::audit_request(const Login& login, const Call& call) {
  if (!audit_ || !access::rule_for(call.method).audited) return 0;
  const auto arguments = describe_change(call.method, call.params);
  if (!arguments) return 0;
  audit_("request", {{"id", ++requests_},
                     {"principal", login.principal ? std::string_view(login.principal->name) : access::kAnonymous},
                     {"peer", call.caller.peer},
                     {"method", call.method},
                     {"arguments", *arguments}});
  return requests_;
}

void Guard::audit_result(uint64_t request, const base::Error* error) const {
  if (audit_) audit_("result", {{"id", request}, {"result", error ? to_string(*error) : "OK"}});
}

}  // namespace cantle::rpc
