// TrackedKeys: which clients may have cached which keys, and in which state.
//
// A read notes position() before it starts, and calls remember() when it is answered. Changes in between are found
// through a table of hashes, so a collision causes a needless invalidation but never a missing one. The watch lags
// behind the reads, so a client is not told of a change that its read already saw.
#pragma once

#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace cantle::respgate {

// What a read saw, or a change left. The default is an unknown state.
struct KeyState {
  uint64_t lsn = 0;  // of the key's last change
  bool absent = false;

  bool known() const { return absent || lsn != 0; }
  // Whether what a client has read in this state is still right after the change.
  bool includes(const KeyState& change) const { return absent ? change.absent : change.lsn != 0 && change.lsn <= lsn; }
};

class TrackedKeys {
 public:
  struct Readers {
    std::string name{};
    absl::InlinedVector<uint64_t, 2> clients{};
  };

  explicit TrackedKeys(size_t bytes_max) : bytes_max_(bytes_max) {}

  uint64_t position() const { return changes_; }
  // Whether a change that the read did not see may have been reported after `read_at`.
  bool missed_change(const std::string& stored, uint64_t read_at, const KeyState& read) const;
  // False after such a change: the client must be told at once.
  bool remember(uint64_t client, const std::string& stored, const std::string& name, uint64_t read_at,
                const KeyState& read = {});
  bool has(uint64_t client, const std::string& stored) const;
  // These return the clients that must be told, and forget them.
  Readers changed(const std::string& stored, const KeyState& change = {});
  std::optional<Readers> evict();  // none while it is within its limit
  void forget_keys();
  void clear();  // also forgets the recent changes
  size_t size() const { return keys_.size(); }

 private:
  struct Reader {
    uint64_t client = 0;
    KeyState read{};
  };
  struct Entry {
    std::string name{};
    absl::InlinedVector<Reader, 1> readers{};  // sorted by client
  };
  struct RecentChanges {
    uint64_t hash = 0, position = 0;  // of the last one that has a known state
    KeyState state{};
    uint64_t other_position = 0;  // of the last one that `state` does not account for
  };
  using Keys = std::map<std::string, Entry>;  // by stored key

  void note_change(const std::string& stored, const KeyState& change);
  Readers take(Keys::iterator entry, const KeyState& change);

  const size_t bytes_max_;
  size_t bytes_ = 0;
  uint64_t changes_ = 0;
  Keys keys_;
  std::vector<RecentChanges> recent_;  // by hash; empty until the first change
  std::string evicted_;                // evictions go round the keys
};

}  // namespace cantle::respgate
