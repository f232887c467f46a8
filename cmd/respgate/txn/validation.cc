#include "cmd/respgate/txn/validation.h"

#include <algorithm>
#include <span>
#include <utility>

#include "lib/client/txn/logic/read_set.h"
#include "lib/client/txn/logic/read_stamp.h"

namespace cantle::respgate {

namespace {

constexpr size_t kValidatedKeys = 2000;  // fit in a request, even with the longest keys

std::span<model::TxnOp> validation_piece(std::vector<model::TxnOp>& checks, size_t first) {
  return std::span(checks).subspan(first, std::min(kValidatedKeys, checks.size() - first));
}

}  // namespace

base::Result<model::TxnReply> validate_in_pieces(Store& store, std::vector<model::TxnOp> checks,
                                                 const std::function<void()>& before_piece) {
  for (size_t first = 0; first < checks.size(); first += kValidatedKeys) {
    before_piece();
    const auto piece = validation_piece(checks, first);
    auto gets = client::gets_of_absent_keys(piece);
    if (gets.empty()) continue;
    TRY_ASSIGN(const auto reply, store.transact(std::move(gets), {}));
    if (!client::stamp_absent_keys(piece, reply.values)) return model::TxnReply{};
  }
  for (size_t first = 0; first < checks.size(); first += kValidatedKeys) {
    before_piece();
    const auto piece = validation_piece(checks, first);
    TRY_ASSIGN(auto reply, store.transact({std::move_iterator(piece.begin()), std::move_iterator(piece.end())}, {}));
    if (reply.failed) *reply.failed += static_cast<uint32_t>(first);
    if (!reply.committed) return reply;
  }
  return model::TxnReply{.committed = true};
}

base::Result<std::vector<std::string>> take_changed_keys(Store& store, std::vector<model::TxnOp>& checks) {
  std::vector<std::string> changed;
  size_t kept = 0;
  for (size_t first = 0; first < checks.size(); first += kValidatedKeys) {
    const auto piece = validation_piece(checks, first);
    std::vector<model::TxnOp> gets;
    for (const auto& check : piece)
      gets.push_back({.table = check.table, .key = check.key, .head = 0, .with_stamp = true});
    TRY_ASSIGN(const auto reply, store.transact(std::move(gets), {}));
    auto state = reply.values.begin();
    for (auto& check : piece) {
      const auto version = check.expect ? check.expect->version : std::nullopt;
      if (state->found ? version == state->version : !version && state->stamp)
        checks[kept++] = client::check_of_read(check.table, check.key, *state);
      else
        changed.push_back(std::move(check.key));
      ++state;
    }
  }
  checks.resize(kept);
  return changed;
}

}  // namespace cantle::respgate
