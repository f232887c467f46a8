#include "lib/client/scan/small_scan.h"

#include <utility>

#include "lib/client/txn/read_pieces.h"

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
    auto scan = scan_full_page(client, {.memory = kGatewayReadAhead}, request, deadline.left(), size, replied);
    CO_TRY_ASSIGN(read.page, co_await scan);
    // An error can end a page early, while the plan still wants to read.
    if (step == Step::read || step == Step::validate) {
      // Snapshots need no validation, so a check that is slow or fails leaves them half of the time.
      const TxnOptions options{.timeout = deadline.left() / 2};
      step = plan.validated(validation_verdict(co_await send_txn(client, std::move(checks), options)));
    }
    if (step == Step::deliver) co_return SmallPage(std::move(read));
  }
  co_return SmallPage();
}

}  // namespace cantle::client
