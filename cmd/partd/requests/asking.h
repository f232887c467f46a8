// What gets and scans of push tables have in common.
#pragma once

#include <optional>
#include <string>

#include "cmd/partd/admission/logic/value_budget.h"
#include "cmd/partd/push/feed.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/messages/messages.h"
#include "lib/common/rpc/server.h"

namespace cantle::partd {

inline base::Error quorum_level(model::Level level) {
  return {base::Code::invalid, "level " + std::string(to_string(level)) + " is for quorum tables"};
}

// `Record` is store::Found or store::Fetched.
template <class Record>
model::PushReadReply read_reply(const std::optional<Record>& found) {
  if (!found) return {};
  return {true, found->deleted, found->version, std::string(found->value), model::expiry_field(found->expires_ms)};
}

// A read at several replicas, while answers come in.
template <class Quorum>
struct Asking {
  Asking(Quorum q, rpc::Responder r, size_t n) : quorum(std::move(q)), responder(std::move(r)), left(n) {}
  Quorum quorum;
  rpc::Responder responder;
  size_t left;
  bool over = false;
  proto::admission::ValueBudget::Hold values;  // of `quorum`
  std::string refusals;
  std::optional<base::Error> overload;  // of a replica
  std::string params;                   // of a get
  std::function<void()> repair;         // set if the local replica is damaged: the last resort when too few answer

  // Counts an answer with that many bytes. False if the request has ended, or fails now for lack of memory.
  bool accept(proto::admission::ValueBudget& budget, size_t bytes) {
    if (over) return false;
    left--;
    const auto room = budget.take(values, bytes);
    if (room) return true;
    finish();
    responder.fail(room.error());
    return false;
  }
  void refused(const base::Error& error) {
    refusals += (refusals.empty() ? "" : "; ") + to_string(error);
    if (error.code == base::Code::overloaded) overload = error;
  }
  bool decided() const { return quorum.done() || left == 0; }
  // Moves the answers out, because a silent replica keeps this object alive until its call times out.
  Quorum finish() {
    over = true;
    values.release();
    return std::move(quorum);
  }
  void give_up() const { repair ? repair() : responder.fail(overload.value_or(too_few())); }
  base::Error too_few() const {
    base::Error error{base::Code::no_quorum, "too few replicas answered: " + refusals};
    error.retry_after_ms = push::kRetryAfterMs;
    return error;
  }
};

}  // namespace cantle::partd
