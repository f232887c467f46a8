#include "lib/client/txn/read_pieces.h"

#include <algorithm>
#include <iterator>
#include <span>
#include <utility>

#include "lib/client/txn/logic/read_set.h"

namespace cantle::client {

io::Task<model::TxnReply> send_txn(Client& client, std::vector<model::TxnOp> ops, TxnOptions options) {
  co_return co_await io::await_result<model::TxnReply>(
      [&](const auto& done) { client.txn(std::move(ops), options, done); });
}

io::Task<model::TxnReply> read_in_pieces(std::vector<model::TxnOp> ops, SendPiece send) {
  model::TxnReply total{.committed = true};
  size_t piece_ops = model::kTxnKeysMax;
  for (std::span rest(ops); !rest.empty();) {
    const auto piece = rest.first(std::min(piece_ops, rest.size()));
    auto reply = co_await send(std::vector(piece.begin(), piece.end()));
    if (!reply && reply.error().code == base::Code::too_large && piece.size() > 1) {
      piece_ops = piece.size() / 2;
      continue;
    }
    if (!reply) co_return reply;
    if (!reply->committed) co_return model::TxnReply{};
    std::ranges::move(reply->values, std::back_inserter(total.values));
    rest = rest.subspan(piece.size());
  }
  co_return total;
}

io::Task<model::TxnReply> check_in_pieces(std::vector<model::TxnOp> checks, SendPiece send) {
  CO_TRY_ASSIGN(const auto stamped, co_await read_in_pieces(gets_of_absent_keys(checks), send));
  if (!stamp_absent_keys(checks, stamped.values)) co_return model::TxnReply{};
  co_return co_await read_in_pieces(std::move(checks), std::move(send));
}

}  // namespace cantle::client
