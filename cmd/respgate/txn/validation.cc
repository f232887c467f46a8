#include "cmd/respgate/txn/validation.h"

#include <algorithm>
#include <span>
#include <utility>

#include "lib/client/txn/logic/read_stamp.h"

namespace cantle::respgate {

namespace {

constexpr size_t kValidatedKeys = 2000;  // fit in a request, even with the longest keys

std::span<model::TxnOp> validation_piece(std::vector<model::TxnOp>& checks, size_t first) {
  return std::span(checks).subspan(first, std::min(kValidatedKeys, checks.size() - first));
}

// False: one of them is no longer absent.
base::Result<bool> stamp_absent_keys(Store& store, std::span<model::TxnOp> checks) {
  std::vector<model::TxnOp*> absent;
  std::vector<model::TxnOp> gets;
  for (auto& check : checks) {
    if (!check.expect || !check.expect->absent) continue;
    absent.push_back(&check);
    gets.push_back({.table = check.table, .key = check.key, .head = 0, .with_stamp = true});
  }
  if (gets.empty()) return true;
  TRY_ASSIGN(const auto reply, store.transact(std::move(gets), {}));
  for (size_t i = 0; i < absent.size(); ++i) {
    const auto& state = reply.values[i];
    if (state.found) return false;
    *absent[i] = client::check_of_read(store.table(), absent[i]->key, state);
  }
  return true;
}

}  // namespace

base::Result<model::TxnReply> validate_in_pieces(Store& store, std::vector<model::TxnOp> checks,
                                                 const std::function<void()>& before_piece) {
  for (size_t first = 0; first < checks.size(); first += kValidatedKeys) {
    before_piece();
    TRY_ASSIGN(const bool still_absent, stamp_absent_keys(store, validation_piece(checks, first)));
    if (!still_absent) return model::TxnReply{};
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
