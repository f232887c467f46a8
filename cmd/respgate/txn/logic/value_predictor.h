// ValuePredictor: predicts the state of keys, so that a write can run without reading them first.
//
// A key is predicted to have the value that this gateway last read or wrote, or else to be absent. The commit checks
// every prediction, so a wrong one only costs time. Keys that differ only in their IDs form a family. A family's
// predictions are used once several in a row have matched real reads.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <array>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "lib/common/base/time.h"
#include "lib/common/model/messages/txn_messages.h"

namespace cantle::respgate {

class ValuePredictor {
 public:
  static constexpr size_t kValueMax = size_t{16} << 10, kBytesMax = size_t{16} << 20;

  // The state has no version.
  std::optional<model::TxnValue> predict(const std::string& key, base::WallMs now);
  // `state` may have only the first bytes of the value.
  void note_read(const std::string& key, const model::TxnValue& state, base::WallMs now);
  struct Change {
    std::string key;
    std::optional<std::string> value;  // none if it is deleted or too large
    uint64_t expires_ms, ttl_ms;
  };
  // Copies what note_commit() needs from some of a commit's puts and deletes.
  static std::vector<Change> changes_of(std::span<const model::TxnOp> writes);
  void note_commit(std::vector<Change> changes, std::optional<base::WallMs> ttl_from_ms);

  uint8_t matches_needed = 16;
  uint64_t right_runs = 0, wrong_runs = 0;  // that used predictions

 private:
  struct Known {
    std::string value;
    base::WallMs expires_ms = 0;
  };
  using Generation = absl::flat_hash_map<std::string, Known>;

  const Known* find(const std::string& key, base::WallMs now);
  void note_write(const std::string& key, std::string value, base::WallMs expires_ms);
  void forget(const std::string& key);
  uint8_t& matches(std::string_view key, bool known);

  Generation recent_, older_;  // when `recent_` is full, it replaces `older_`
  size_t recent_bytes_ = 0;
  std::array<uint8_t, 16384> matches_{};
};

}  // namespace cantle::respgate
