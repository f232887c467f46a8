#include "cmd/partd/repair/repair.h"

#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {
namespace {

using base::Code;

constexpr size_t kChecksMax = 16, kFetchesMax = 4;
constexpr base::Duration kSettle = std::chrono::seconds(5);

}  // namespace

Repair::Repair(const RepairParts& parts, repair::ScrubOptions options)
    : access_(parts),
      damage_(parts.loop, parts.engine, access_),
      checker_(parts.loop, parts.engine, access_, damage_),
      scrubber_(parts, checker_, options) {}

void Repair::add_handlers(rpc::Server& server) {
  server.handle(kRpc.repair_read, std::bind_front(&ReplicaAccess::serve_read, &access_));
  rpc::serve(server, kRpc.repair_check, std::bind_front(&Repair::serve_check, this));
}

void Repair::retry(const model::PartitionId& partition, const model::Interval& range, const rpc::Responder& responder,
                   std::function<void()> again) {
  auto gap = access_.first_gap(partition, range);
  if (!gap) gap = access_.first_gap(partition, {});  // a damaged key elsewhere can misdirect a lookup
  if (!gap) return responder.fail({Code::unavailable, "a damaged record was replaced during the request; retry"});
  damage_.repair_gap(partition, *gap, false,
                     [responder, again = std::move(again)](const DamageRepairer::Outcome& outcome) {
                       if (!outcome.status) return responder.fail(outcome.status.error());
                       if (responder.alive()) again();
                     });
}

void Repair::fetch_missing(const model::PartitionId& partition, const std::string& key) {
  if (fetching_.size() >= kFetchesMax || !fetching_.insert(partition).second) return;
  checker_.check({partition, key, model::RepairMode::repair}, kScrubPage, kSettle,
                 [this, partition](const auto&) { fetching_.erase(partition); });
}

void Repair::serve_check(const model::RepairCheck& request, const rpc::Reply<model::RepairCheckReply>& responder) {
  if (request.mode < model::RepairMode::verify || request.mode > model::RepairMode::accept_loss)
    return responder.fail({Code::invalid, "mode must be 1 (verify), 2 (repair) or 3 (accept loss)"});
  if (checks_ >= kChecksMax)
    return responder.fail(
        {Code::overloaded, "too many checks on this server (limit " + std::to_string(kChecksMax) + "); retry later"});
  checks_++;
  checker_.check(request, kCheckPage, kSettle, [this, responder](const base::Result<model::RepairCheckReply>& reply) {
    checks_--;
    reply ? responder.ok(*reply) : responder.fail(reply.error());
  });
}

void Repair::report(model::StatusReply& status) const {
  damage_.report(status);
  checker_.report(status);
  scrubber_.report(status);
  status.counts.push_back({"repair_bytes_sent", access_.bytes_sent()});
}

}  // namespace cantle::partd
