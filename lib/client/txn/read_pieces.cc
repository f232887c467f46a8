#include "lib/client/txn/read_pieces.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <span>
#include <utility>

#include "lib/client/txn/logic/read_stamp.h"

namespace cantle::client {

namespace {

struct PieceRead {
  std::vector<model::TxnOp> ops{};
  SendPiece send{};
  Done<model::TxnReply> done{};
  size_t next = 0, piece_ops = model::kTxnKeysMax;
  model::TxnReply total{.committed = true};
};

void send_next_piece(const std::shared_ptr<PieceRead>& read) {
  const size_t count = std::min(read->piece_ops, read->ops.size() - read->next);
  if (count == 0) return read->done(std::move(read->total));
  const auto piece = std::span(read->ops).subspan(read->next, count);
  read->send({piece.begin(), piece.end()}, [read, count](base::Result<model::TxnReply> reply) {
    if (!reply && reply.error().code == base::Code::too_large && count > 1) {
      read->piece_ops = count / 2;
      return send_next_piece(read);
    }
    if (!reply) return read->done(std::move(reply));
    if (!reply->committed) return read->done(model::TxnReply{});
    std::ranges::move(reply->values, std::back_inserter(read->total.values));
    read->next += count;
    send_next_piece(read);
  });
}

bool checks_absence(const model::TxnOp& check) { return check.expect && check.expect->absent; }

}  // namespace

void read_in_pieces(std::vector<model::TxnOp> ops, SendPiece send, Done<model::TxnReply> done) {
  send_next_piece(std::make_shared<PieceRead>(PieceRead{std::move(ops), std::move(send), std::move(done)}));
}

void check_in_pieces(std::vector<model::TxnOp> checks, const SendPiece& send, const Done<model::TxnReply>& done) {
  std::vector<model::TxnOp> gets;
  for (const auto& check : checks)
    if (checks_absence(check)) gets.push_back({.table = check.table, .key = check.key, .head = 0, .with_stamp = true});
  auto stamped = [checks = std::move(checks), send, done](base::Result<model::TxnReply> reply) mutable {
    if (!reply) return done(std::move(reply));
    auto state = reply->values.begin();
    for (auto& check : checks) {
      if (!checks_absence(check)) continue;
      if (state->found) return done(model::TxnReply{});
      check = check_of_read(check.table, check.key, *state++);
    }
    read_in_pieces(std::move(checks), send, done);
  };
  read_in_pieces(std::move(gets), send, std::move(stamped));
}

}  // namespace cantle::client
