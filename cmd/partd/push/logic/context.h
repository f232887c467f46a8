// Context: the server's identity, the time of the current step, and the list that receives the step's effects.
// Also the errors that several parts of PushServer return.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "cmd/partd/push/logic/push_server.h"
#include "lib/common/base/check.h"

namespace cantle::proto::push {

using base::Code;
using model::AssignmentId;
using model::PartitionId;
using model::ServerId;
using model::TableUuid;
using model::TxnSeq;

class Context {
 public:
  explicit Context(const Self& self) : server_(self.server), incarnation_(self.incarnation) {}

  void begin_step(const Now& now, Effects* out) { now_ = now, out_ = out; }
  void end_step() { out_ = nullptr; }

  const ServerId& server() const { return server_; }
  model::Incarnation incarnation() const { return incarnation_; }
  const Now& now() const { return now_; }

  template <class E>
  void emit(E effect) const {
    CHECK(out_ != nullptr);
    out_->emplace_back(std::in_place_type<E>, std::move(effect));
  }
  void log(base::Level level, std::string event, std::string text) const {
    emit(Say{level, std::move(event), std::move(text)});
  }
  void fail_request(RequestId request, base::Error error) const { emit(Reply{request, base::fail(std::move(error))}); }
  void fail_call(CallId call, base::Error error) const { emit(Answer{call, base::fail(std::move(error))}); }

 private:
  ServerId server_;
  model::Incarnation incarnation_;
  Now now_;
  Effects* out_ = nullptr;
};

inline base::Error with_retry(base::Error error, uint32_t ms = kRetryAfterMs) {
  error.retry_after_ms = ms;
  return error;
}
inline base::Error unavailable(std::string text) { return with_retry({Code::unavailable, std::move(text)}); }
inline base::Error stale_route(TxnSeq installed, std::string text) {
  base::Error error{Code::stale_route, std::move(text)};
  error.txnseq = installed.value;
  return error;
}
inline base::Error no_such_table(std::string_view name) {
  return {Code::no_such_table, "no table '" + std::string(name) + "'"};
}
inline base::Error map_not_installed(TxnSeq wanted) {
  return unavailable("this server does not have the partition map at transaction " + to_string(wanted) + " yet; retry");
}

}  // namespace cantle::proto::push
