// PiecePlan: divides a large transaction into pieces (lib/common/model/messages/large_txn.h), and converts the server's
// results back to the caller's order. Every method takes the same operations.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "lib/common/model/map/metadata.h"
#include "lib/common/model/messages/large_txn.h"

namespace cantle::client {

class PiecePlan {
 public:
  using Ops = std::vector<model::TxnOp>;
  using Maps = std::map<std::string, std::shared_ptr<const model::Metadata>>;  // of all its tables
  static constexpr size_t kPieceOps = 8192;

  // `ops` have passed check_large_txn() and include a write. A piece exceeds `piece_ops` only to keep a key whole.
  static base::Result<PiecePlan> make(const Ops& ops, Maps maps, size_t piece_ops);

  // False if a table has been created again.
  bool fits(const Maps& maps) const;
  uint32_t count() const { return static_cast<uint32_t>(starts_.size() - 1); }
  Ops piece(const Ops& ops, uint32_t index) const;
  void restore_order(const Ops& ops, model::TxnReply& reply) const;
  void restore_order(base::Error& error) const;

 private:
  void sort(const Ops& ops);
  Ops copy(const Ops& ops, size_t begin, size_t end) const;

  Maps maps_;
  std::vector<uint32_t> order_;    // indexes of the operations, as they are sent
  std::vector<size_t> starts_{0};  // in order_: of each piece, and then the end
};

}  // namespace cantle::client
