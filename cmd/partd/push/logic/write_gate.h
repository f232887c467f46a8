// WriteGate: rejects writes while the store is full, the server is draining, or its clock is unreliable.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "cmd/partd/push/logic/context.h"
#include "cmd/partd/push/logic/stamper.h"

namespace cantle::proto::push {

class WriteGate {
 public:
  WriteGate(const Context& ctx, const Stamper& stamper) : ctx_(ctx), stamper_(stamper) {}

  void on(const StoreState& in) { store_ = in; }
  void on(const DrainAsked& in) { draining_ = in.on; }

  // Empty if client writes are accepted. The clock matters only if the write is sent to other replicas (`with_peers`),
  // because Now::stamp is never ahead.
  std::string read_only_reason(bool with_peers, bool only_deletes = false) const {
    if (!store_.read_only.empty() && !only_deletes) return store_.read_only;
    if (draining_) return "draining";
    return with_peers ? stamper_.fault(ctx_.now()) : std::string();
  }
  std::optional<base::Error> reject_client(bool with_peers, bool only_deletes) const {
    const auto reason = read_only_reason(with_peers, only_deletes);
    if (reason.empty()) return overload();
    base::Error error{Code::read_only, "this server is read-only: " + reason};
    error.detail = reason;
    return with_retry(std::move(error), 10 * kRetryAfterMs);
  }
  std::optional<base::Error> reject_peer(bool only_deletes) const {
    if (store_.read_only.empty() || only_deletes) return overload();
    base::Error error{Code::read_only, store_.read_only};
    error.detail = store_.read_only;
    return with_retry(std::move(error));
  }

  // Logs a change between writable and read-only.
  void log_change(bool with_peers) {
    const auto reason = read_only_reason(with_peers);
    const bool read_only = !reason.empty() && !stamper_.starting();
    if (read_only == std::exchange(logged_read_only_, read_only)) return;
    const bool requested = draining_ && store_.read_only.empty();
    if (read_only) return ctx_.log(requested ? base::Level::notice : base::Level::error, "read-only", reason);
    ctx_.log(base::Level::notice, "writable", "accepting writes again");
  }

 private:
  std::optional<base::Error> overload() const {
    if (!store_.overloaded) return std::nullopt;
    return with_retry({Code::overloaded, "the memtable is full; retry later"});
  }

  const Context& ctx_;
  const Stamper& stamper_;
  StoreState store_;
  bool draining_ = false, logged_read_only_ = false;
};

}  // namespace cantle::proto::push
