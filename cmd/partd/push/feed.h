// What the parts that perform the effects of proto::PushServer have in common.
#pragma once

#include <functional>

#include "cmd/partd/push/logic/push_server.h"

namespace cantle::partd {

namespace push = proto::push;

constexpr base::Duration kReadTimeout = std::chrono::seconds(2);  // for a peer's reply to push.scan or epochs

// Reports the outcome of an effect to the state machine.
using PushFeed = std::function<void(const push::Input&)>;

// What fails after it was taken may have happened.
inline base::Error later(base::Error error) {
  if (error.code != base::Code::outcome_unknown) error = base::Error(base::Code::outcome_unknown, to_string(error));
  return error;
}

}  // namespace cantle::partd
