// TableLimits enforces the table options max_rate and max_bytes.
//
// Every server polls the holders of a table that has max_bytes, because any server can coordinate a transaction on it.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "cmd/partd/admission/logic/quota.h"
#include "cmd/partd/tables.h"
#include "lib/common/model/messages/limit_messages.h"
#include "lib/common/wire/client_request.h"

namespace cantle::partd {

class TableLimits {
 public:
  using DecodeWrite = base::Result<wire::WriteRequest> (*)(std::string_view params);

  TableLimits(io::Loop& loop, store::Engine& engine, Peers& peers, const Tables& tables)
      : loop_(loop), engine_(engine), peers_(peers), tables_(tables) {}

  void add_handlers(rpc::Server& server);
  void map_installed(const std::string& table);
  void tick();
  void report(model::StatusReply& status) const;

  // False for a gateway's background work, if its role could avoid the limits anyway.
  bool applies_to(const rpc::Caller& caller) const { return !limited_.empty() && !is_trusted_upkeep(caller); }
  // These count the request against max_rate. They pass a malformed request, which its handler then refuses.
  base::Status admit(std::string_view params, DecodeWrite decode, bool scan);  // `decode` is null for reads
  base::Status admit_txn(std::string_view params);
  // Applies max_bytes to a transaction that may make the table larger. admit_txn() does not call it for a piece of a
  // large transaction, because another piece may free more than this one adds.
  base::Status admit_growth(const std::string& name, bool drains);

 private:
  struct Limited {
    std::shared_ptr<const model::Metadata> map;
    uint64_t max_rate = 0, max_bytes = 0, bytes = 0;
    proto::admission::RateLimiter limiter;
    proto::admission::SizeReports reports;
    size_t awaited = 0;  // replies
    base::Instant poll_at;
    bool reports_status = false;  // one server does, so that zkctl status has one line per table
    bool full() const { return max_bytes != 0 && bytes >= max_bytes; }
  };

  static bool is_trusted_upkeep(const rpc::Caller& caller);
  base::Status check(const Limited& table, bool grows);
  void charge(Limited& table);
  model::TableSizeReply local_sizes(const model::Metadata& map) const;
  void poll(const std::shared_ptr<Limited>& table);
  static void add_sizes(Limited& table, const model::TableSizeReply& reply);
  static std::string describe_size(const Limited& table);

  io::Loop& loop_;
  store::Engine& engine_;
  Peers& peers_;
  const Tables& tables_;
  std::map<std::string, std::shared_ptr<Limited>, std::less<>> limited_;
  uint64_t over_rate_ = 0, over_size_ = 0;
};

}  // namespace cantle::partd
