// TrackedKeys: which clients may have cached which keys.
//
// A read notes position() before it starts, and calls remember() when it is answered. Changes in between are found
// through a table of hashes, so a collision causes a needless invalidation but never a missing one.
#pragma once

#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace cantle::respgate {

class TrackedKeys {
 public:
  struct Readers {
    std::string name{};
    absl::InlinedVector<uint64_t, 2> clients{};
  };

  explicit TrackedKeys(size_t bytes_max) : bytes_max_(bytes_max) {}

  uint64_t position() const { return changes_; }
  // False: the key may have changed after `read_at`, so the client must be told at once.
  bool remember(uint64_t client, const std::string& stored, const std::string& name, uint64_t read_at);
  // These forget a key, and return the clients that must be told.
  Readers changed(const std::string& stored);
  std::optional<Readers> evict();  // none while it is within its limit
  void clear();
  size_t size() const { return keys_.size(); }

 private:
  using Keys = std::map<std::string, Readers>;  // by stored key
  Readers take(Keys::iterator entry);

  const size_t bytes_max_;
  size_t bytes_ = 0;
  uint64_t changes_ = 0;
  Keys keys_;
  std::vector<uint64_t> changed_at_;  // by hash; empty until the first change
  std::string evicted_;               // evictions go round the keys
};

}  // namespace cantle::respgate
