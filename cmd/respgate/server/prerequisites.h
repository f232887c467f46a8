// What the gateway must find out from the servers before it can answer a request.
//
// A prerequisite runs after the connection's earlier requests have finished. The command itself stays a LocalHandler,
// so it also works in MULTI. Callbacks may be called from inside the call.
#pragma once

#include "cmd/respgate/server/caller.h"

namespace cantle::respgate {

using CallerPtr = std::shared_ptr<Caller>;

Prerequisite prerequisite_of(const Caller& caller, const Command* command, const Args& args);  // null if it has none

void await_earlier_requests(const CallerPtr&, const std::function<void()>& done);  // needs nothing else

template <Prerequisite... kEach>
void in_parallel(const CallerPtr& caller, const std::function<void()>& done) {
  const auto one_done = [pending = std::make_shared<size_t>(sizeof...(kEach)), done] {
    if (--*pending == 0) done();
  };
  (kEach(caller, one_done), ...);
}

// Whether the caller's token may run the command, as far as the gateway must decide that itself: the servers do not see
// its use of cached values, scripts and subscriptions. The error is a reply. Unless rights_known(), call
// refresh_rights() first. These also cover the shared settings.
base::Status check_rights(const Caller& caller, const Command* command, const Args& args);
bool rights_known(const Caller& caller, const Command* command, const Args& args);
void refresh_rights(const CallerPtr& caller, const std::function<void()>& done);

// Sets caller->table if the servers accept the token. The error is a reply.
void authenticate(const CallerPtr& caller, const std::string& token, const Respond& done);
// Updates GatewayState::standby and Caller::is_operator.
void refresh_access(const CallerPtr& caller, const std::function<void()>& done);

}  // namespace cantle::respgate
