// The services that quorum tables need from the rest of partd.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "cmd/partd/admission/logic/value_budget.h"
#include "lib/common/model/horizon.h"
#include "lib/common/model/map/metadata.h"
#include "lib/common/model/map/operation.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/rpc/server.h"
#include "lib/common/wire/client_request.h"

namespace cantle::partd {

using proto::admission::ValueBudget;

struct QuorumHooks {
  std::function<void(const base::Error&)> fail;
  std::function<void(const std::map<model::TableUuid, model::TxnSeq>&)> remember;
  std::function<void(const std::string& table, model::TxnSeq txnseq)> observed;
  // Passes a client's request on; the answer goes to the responder.
  std::function<void(const model::ServerId& to, std::string_view method, std::string_view params, model::TxnSeq txnseq,
                     base::Duration timeout, rpc::Responder responder)>
      forward;
  std::function<void(std::string_view params, rpc::Responder responder)> scan;  // a scan that waited, once more
  // A transaction's request that waited for a leader.
  std::function<void(std::string_view method, std::string_view params, rpc::Responder responder)> txn;
  std::function<bool()> get_on_loop;  // false: this turn waits for the disk, read on a thread
  std::function<bool(const model::ServerId&)> live;
  // The table's map as it is after a sync begun now.
  std::function<void(const std::string& table,
                     std::function<void(base::Result<std::shared_ptr<const model::Metadata>>)> done)>
      read_map;
  // Has the operation committed; what came of it is seen in the map.
  std::function<void(const std::string& table, model::Operation operation)> change;
  // Repairs the damage that a read of `key` met and calls `again`, or fails the request.
  std::function<void(const model::PartitionId&, std::string_view key, const rpc::Responder&,
                     std::function<void()> again)>
      repair;
  std::function<model::ServerVerdict(const model::ServerId&)> verdict_of;  // of any server, this one included
  std::function<base::Status(const wire::WriteRequest&)> check_ttl;
  // Expiry::now(), Expiry::raise_floor() and Expiry::confirm().
  std::function<base::WallMs()> expiry_time;
  std::function<void(base::WallMs)> raise_expiry_floor;
  std::function<void(const std::string& table, model::Level, const std::vector<model::RowVersion>&,
                     std::function<void(base::Status)>)>
      confirm_expiry;
  // SyncRounds::close_batches(). The default closes them at once.
  std::function<void(bool busy, std::function<void()>)> close_batches = [](bool, const auto& close) { close(); };
  // A read is about to return the stamp of a range or an absent key.
  std::function<void(const model::PartitionId&)> stamp_issued = [](const model::PartitionId&) {};
  std::shared_ptr<ValueBudget> values = std::make_shared<ValueBudget>();
  // RequestGate::check_pressure(), before a transaction takes many locks.
  std::function<base::Status()> check_pressure = [] { return base::ok(); };
  std::function<std::optional<uint64_t>()> memory_stuck = [] { return std::nullopt; };  // RequestGate::memory_stuck()
};

}  // namespace cantle::partd
