// Guard: applies an access policy to the connections of one Server, and reports audit events.
//
// Invariants
//   * With a policy, no handler runs unless check() has allowed the call.
//   * After set_policy(), no connection that has lost a role stays open, so its pending requests end too.
// Threads: the loop's.
#pragma once

#include <cstdlib>
#include <functional>
#include <map>
#include <set>

#include "lib/common/base/log.h"
#include "lib/common/model/access/policy.h"
#include "lib/common/model/fields.h"
#include "lib/common/rpc/server.h"

namespace cantle::rpc {

// The access state of one connection.
struct Login {
  model::access::Credentials credentials;
  model::access::PrincipalPtr principal;  // null until it is identified under a policy
  bool served = false;                    // a call was allowed
  bool tolerated = false;                 // a call was allowed only because the principal is permissive
};

// The reply to access.status.
struct AccessStatus {
  std::string policy;  // checksum; empty without roles
  uint64_t denied = 0, would_deny = 0;
  std::vector<std::string> methods, notifications;
  // Unix times: the earliest expiry in the server's certificate chain, and among its trusted CAs.
  std::optional<int64_t> certificate_expiry{}, ca_expiry{};
  CANTLE_FIELDS(policy, denied, would_deny, methods, notifications, certificate_expiry, ca_expiry)
};

class Guard {
 public:
  using Audit = std::function<void(std::string_view event, const std::vector<base::Field>&)>;
  // Each principal gets at most this many distinct denials logged per window.
  static constexpr size_t kDenialsLogged = 64;
  static constexpr base::Duration kDenialWindow = std::chrono::minutes(1);

  void set_policy(model::access::Policy policy);
  void on_policy_change(std::function<void()> fn) { changed_ = std::move(fn); }
  void set_audit(Audit audit) { audit_ = std::move(audit); }
  bool enforcing() const { return policy_.has_value(); }
  AccessStatus status() const;
  // The start of the policy's checksum as a number that a metric can hold; 0 without roles.
  uint64_t checksum_number() const {
    return policy_ ? std::strtoull(policy_->checksum.substr(0, 12).c_str(), nullptr, 16) : 0;
  }

  // Sets the credentials of a connection. Fails for an unknown token, or if a connection in use would lose a role.
  base::Status log_in(Login& login, model::access::Credentials credentials, const Caller& caller, base::Instant now);
  // Identifies a connection under a new policy. False: it must be closed.
  bool refresh(Login& login) const;
  // Needs a policy. `registered` says whether the server has a handler for the method.
  base::Status check(Login& login, const Call& call, bool registered, base::Instant now);

  // Logs an administrative request and returns its number for audit_result(). Returns 0 for other requests.
  uint64_t audit_request(const Login& login, const Call& call);
  void audit_result(uint64_t request, const base::Error* error) const;

 private:
  void audit_denial(std::string_view event, std::string_view principal, const Caller& caller, const std::string& reason,
                    base::Instant now);

  std::optional<model::access::Policy> policy_;
  std::function<void()> changed_;
  Audit audit_;
  uint64_t requests_ = 0, would_deny_ = 0;
  std::map<std::string, std::set<std::string>> logged_;  // reasons by principal, in this window
  base::Instant window_end_;
};

}  // namespace cantle::rpc
