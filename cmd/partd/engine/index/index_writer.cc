#include "cmd/partd/engine/index/index_writer.h"

namespace cantle::store {

using base::Code;

void IndexWriter::index_txn(std::function<base::Status(WriteTxn&)> task, Done done) {
  last_group_.reset();
  group_txn(task, std::move(done), TxnGroup::kBytesMax);
}

void IndexWriter::group_txn(const TxnGroup::Task& task, Done done, size_t bytes) {
  if (last_group_ && last_group_->tasks.add(task, bytes)) return last_group_->done.push_back(std::move(done));
  const auto group = last_group_ = std::make_shared<QueuedGroup>();
  group->tasks.add(task, bytes);
  group->done.push_back(std::move(done));
  env_.executor.run(
      Lane::apply, [index = catalog_.index(), group] { group->tasks.run(*index); }, env_.lifetime.guard([this, group] {
        const auto all = std::move(group->done);
        for (size_t i = 0; i < all.size(); i++) txn_ended(group->tasks.result(i), all[i]);
      }));
}

void IndexWriter::txn_ended(const base::Status& result, const Done& done) {
  if (health_.failed()) return;
  if (!result && (result.error().code == Code::io_error || result.error().code == Code::corrupt))
    return health_.fail(result.error());
  if (!result && result.error().code == Code::no_space) {
    health_.set_index_full(true);
    health_.set_read_only();
  }
  if (done) done(result);
}

}  // namespace cantle::store
