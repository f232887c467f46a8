// Uploads: the large transactions (lib/common/model/messages/large_txn.h) that this server is receiving or
// coordinating.
//
// They are kept encoded and only in memory. A client whose upload was lost is told to start again.
//
// With roles, each principal has its own upload IDs and may use three quarters of the server's budget. Beyond the
// budget, the principal that uses the most loses an unfinished upload.
#pragma once

#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "cmd/partd/admission/logic/table_growth.h"
#include "lib/common/model/access/policy.h"
#include "lib/common/model/messages/large_txn.h"

namespace cantle::partd::txn {

constexpr size_t kUploadsMax = 1024;
constexpr size_t kUploadsBytesMax = size_t{512} << 20;
constexpr base::Duration kUploadIdleMax = std::chrono::seconds(30);
constexpr size_t kChunkKeys = 2048;
constexpr size_t kGuardsPerTable = 16;  // each takes a request; further ones are locked like other keys

inline bool has_relative_ttl(const model::TxnOp& op) {
  return op.op != model::TxnOpKind::del && !op.expires_ms && op.ttl_ms.value_or(0) != 0;
}

// Consecutive operations on one table: as many as a leader evaluates at once.
struct Chunk {
  std::string table;
  uint32_t count = 0;
  std::string ops{};   // an encoded list; they do not name their table
  bool guard = false;  // one key; see logic/coordinator.h
};

struct Upload {
  std::string owner{};               // the principal; empty without roles
  std::vector<model::TxnOp> home{};  // the first piece
  std::vector<Chunk> keys{}, ranges{};
  std::vector<model::TxnOpKind> kinds{};  // of all operations
  size_t range_checks = 0;
  std::map<std::string, model::TableUuid> tables{};
  std::map<std::string, proto::admission::TableGrowth> growth{};  // by table
  std::vector<model::TxnOp> with_ttl{};                           // the first operation with a relative TTL, if any
  size_t bytes = 0;
  base::Instant renew_at{};  // of its reservation
};

// For a transaction that is within the shares, but that the server's other needs leave no room for.
inline base::Error does_not_fit() {
  return {
      base::Code::too_large,
      "the transaction does not fit in the server's free memory, even alone; split it, or raise partd's --memory-mib"};
}

class Uploads {
 public:
  // `lock_bytes_max` is for the locks of one transaction.
  explicit Uploads(size_t bytes_max = kUploadsBytesMax, size_t lock_bytes_max = model::kLargeTxnLockBytesMax)
      : bytes_max_(bytes_max), lock_bytes_max_(lock_bytes_max) {}

  struct Added {
    std::shared_ptr<Upload> upload{};  // null if it is unknown
    uint32_t next = 0;                 // the piece count once the upload is complete, which is reported only once
  };
  // `ops` are valid, and have routing keys and table UUIDs. An error discards the upload. `sender` is null without
  // roles.
  base::Result<Added> add(const model::access::PrincipalPtr& sender, const model::TxnPiece& piece,
                          std::vector<model::TxnOp> ops, base::Instant now);
  void expire(base::Instant now);
  size_t count() const;
  std::shared_ptr<const Upload> largest() const;  // null if there is none
  // Only unfinished uploads are discarded. Their clients start them again.
  void discard_all_but_largest();
  // Frees the unfinished uploads. Their next pieces fail with does_not_fit().
  void reject_unfinished();

 private:
  struct Partial {
    base::Status add(std::vector<model::TxnOp> ops);
    base::Status note(const model::TxnOp& op, bool begins_piece);
    std::span<model::TxnOp> take_chunk(std::span<model::TxnOp> ops);
    void add_chunk(std::span<model::TxnOp> ops, bool guard) const;

    std::shared_ptr<Upload> upload{};
    uint32_t count = 0, next = 0;
    base::Instant used{};
    model::LargeTxnSize size{};
    std::pair<std::string, std::string> last{};  // table and key
    std::map<std::string, size_t> guards{};      // by table
    model::access::PrincipalPtr sender{};        // with its roles at the last piece
    bool rejected = false;
  };
  base::Status make_room(const std::string& owner);

  size_t bytes_max_, lock_bytes_max_;
  std::map<std::pair<std::string, model::AttemptId>, Partial> partial_;  // by owner and ID
  std::vector<std::weak_ptr<const Upload>> all_;
};

}  // namespace cantle::partd::txn
