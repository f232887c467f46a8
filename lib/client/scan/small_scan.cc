#include "lib/client/scan/small_scan.h"

#include <utility>

namespace cantle::client {

io::Task<SmallPage> scan_small(Client& client, size_t partitions, model::ScanRequest request, uint64_t limit,
                               PageSize size, ReadDeadline deadline) {
  using Step = InstantPlan::Step;
  InstantPlan plan(limit, partitions);
  request.limit = plan.records();
  request.level = model::Level::linearizable;
  request.with_stamp = request.brief = true;
  for (auto step = Step::read; step == Step::read;) {
    SmallRead read;
    std::vector<model::TxnOp> checks;
    const auto replied = [&](const model::ScanReply& reply, size_t bytes, bool fills_page) {
      checks.push_back({.op = model::TxnOpKind::unchanged, .table = request.table, .stamp = reply.stamp.value_or("")});
      const size_t earlier = read.replies.empty() ? 0 : read.replies.back().end;
      read.replies.push_back({earlier + reply.records.size(), reply.cursor, reply.lsn});
      step = plan.replied({bytes, reply.whole == true, reply.cursor.empty(), fills_page});
      return step == Step::read;
    };
    const auto scan = [&](const auto& done) {
      // The observer uses this task's variables, which are gone if it is cancelled.
      scan_full_page(
          client, {.memory = kGatewayReadAhead}, request, deadline.left(), done, size,
          [&replied, wake = done.wake](const auto&... reply) { return wake.pending() && replied(reply...); });
    };
    CO_TRY_ASSIGN(read.page, co_await io::await_result<model::ScanReply>(scan));
    // An error can end a page early, while the plan still wants to read.
    if (step == Step::read || step == Step::validate) {
      // Snapshots need no validation, so a check that is slow or fails leaves them half of the time.
      const auto validate = [&](const auto& done) {
        client.txn(std::move(checks), {.timeout = deadline.left() / 2}, done);
      };
      step = plan.validated(validation_verdict(co_await io::await_result<model::TxnReply>(validate)));
    }
    if (step == Step::deliver) co_return SmallPage(std::move(read));
  }
  co_return SmallPage();
}

}  // namespace cantle::client
