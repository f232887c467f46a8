#include "lib/client/scan/small_scan.h"

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace cantle::client {

namespace {

class SmallScan : public std::enable_shared_from_this<SmallScan> {
 public:
  SmallScan(Client& client, const InstantPlan& plan, model::ScanRequest request, PageSize size,
            const ReadDeadline& deadline, Done<SmallPage> done)
      : client_(client),
        plan_(plan),
        request_(std::move(request)),
        size_(size),
        deadline_(deadline),
        done_(std::move(done)) {
    request_.limit = plan_.records();
    request_.level = model::Level::linearizable;
    request_.with_stamp = request_.brief = true;
  }

  void read() {
    stamps_.clear();
    result_ = {};
    // The second callback keeps this object alive for the first.
    scan_full_page(client_, {.memory = kGatewayReadAhead}, request_, deadline_.left(),
                   std::bind_front(&SmallScan::was_read, shared_from_this()), size_,
                   std::bind_front(&SmallScan::replied, this));
  }

 private:
  using Step = InstantPlan::Step;

  bool replied(const model::ScanReply& reply, size_t bytes, bool fills_page) {
    stamps_.push_back(reply.stamp.value_or(""));
    const size_t earlier = result_.replies.empty() ? 0 : result_.replies.back().end;
    result_.replies.push_back({earlier + reply.records.size(), reply.cursor, reply.lsn});
    step_ = plan_.replied({bytes, reply.whole == true, reply.cursor.empty(), fills_page});
    return step_ == Step::read;
  }

  void was_read(base::Result<model::ScanReply> page) {
    if (!page) return done_(base::fail(std::move(page).error()));
    result_.page = std::move(*page);
    advance(step_ == Step::read ? Step::validate : step_);  // an error can end a page early
  }

  // Snapshots need no validation, so a check that is slow or fails leaves them half of the time.
  void validate() {
    std::vector<model::TxnOp> checks;
    checks.reserve(stamps_.size());
    for (auto& stamp : stamps_)
      checks.push_back({.op = model::TxnOpKind::unchanged, .table = request_.table, .stamp = std::move(stamp)});
    client_.txn(std::move(checks), {.timeout = deadline_.left() / 2},
                [self = shared_from_this()](const base::Result<model::TxnReply>& reply) {
                  self->advance(self->plan_.validated(validation_verdict(reply)));
                });
  }

  void advance(Step step) {
    switch (step) {
      case Step::read: return read();
      case Step::validate: return validate();
      case Step::deliver: return done_(SmallPage(std::move(result_)));
      case Step::take_snapshots: return done_(SmallPage());
    }
  }

  Client& client_;
  InstantPlan plan_;
  model::ScanRequest request_;
  const PageSize size_;
  const ReadDeadline deadline_;
  const Done<SmallPage> done_;
  Step step_ = Step::read;  // after the last reply
  std::vector<std::string> stamps_;
  SmallRead result_;
};

}  // namespace

void scan_small(Client& client, const model::Metadata& map, model::ScanRequest request, uint64_t limit, PageSize size,
                const ReadDeadline& deadline, Done<SmallPage> done) {
  std::make_shared<SmallScan>(client, InstantPlan(limit, map.partitions.size()), std::move(request), size, deadline,
                              std::move(done))
      ->read();
}

}  // namespace cantle::client
