#include "lib/common/rpc/reply_budget.h"

#include <algorithm>

namespace cantle::rpc {

ReplyBudget::Block ReplyBudget::make_block(std::string bytes, bool shared) {
  blocks_->bytes += bytes.capacity();
  return {new std::string(std::move(bytes)), [blocks = blocks_, shared](const std::string* block) {
            blocks->bytes -= block->capacity();
            if (shared) blocks->shared.erase(*block);
            delete block;
          }};
}

ReplyBudget::Block ReplyBudget::share(std::string_view bytes) {
  if (const auto known = blocks_->shared.find(bytes); known != blocks_->shared.end()) return known->second.lock();
  auto block = make_block(std::string(bytes), true);
  blocks_->shared.emplace(*block, block);
  return block;
}

void ReplyBudget::recharge(Charge& own, const Charge& next) {
  connections_.buffers += next.buffers - own.buffers;
  connections_.kernel += next.kernel - own.kernel;
  own = next;
  measured_ = std::min(measured_, connections_.buffers + connections_.kernel);
}

// Measuring costs a system call per connection, so it is done only if the charges may be well above the truth.
bool ReplyBudget::make_room(size_t most) {
  if (connections_.buffers + connections_.kernel > measured_ + limit_ / 8) {
    measure_();
    measured_ = connections_.buffers + connections_.kernel;
  }
  demand_ = demand_ || used() >= most;
  return used() < most;
}

}  // namespace cantle::rpc
