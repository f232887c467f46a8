// View: the keys as one transaction sees them, which is a snapshot plus the transaction's own writes. It does no I/O.
//
// A key that the snapshot lacks reads as absent and is listed in missing(). The results of that run are meaningless:
// the caller fetches a larger snapshot and runs the commands again. Otherwise it commits operations().
//
// Ownership: the snapshot outlives the view. Pointers to values are valid until the key is replaced or erased.
#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "cmd/respgate/data/value.h"
#include "lib/base/random.h"
#include "lib/model/messages/txn_messages.h"

namespace cantle::respgate {

using Snapshot = std::map<std::string, model::TxnValue>;  // the state of some keys at one instant

// False for a key that is empty or too long. Such a key reads as absent, and writing it fails the transaction.
bool is_storable(const std::string& key);

struct Expiry {
  int64_t at_ms = 0;      // Unix time; 0: never
  bool relative = false;  // given as a TTL, so the server's clock determines the stored time
};

struct Entry {
  Value value{};
  Expiry expiry{};
};

class View {
 public:
  View(const Snapshot& snapshot, int64_t now, base::Random& generator)
      : now_ms(now), random(generator), snapshot_(snapshot) {}

  Entry* entry(const std::string& key);  // null if absent
  // Null if absent; the error is WRONGTYPE. Call changed() after modifying the value.
  template <class T>
  base::Result<T*> find(const std::string& key) {
    auto* found = entry(key);
    if (found == nullptr) return static_cast<T*>(nullptr);
    if (auto* value = std::get_if<T>(&found->value)) return value;
    return base::fail(base::Code::invalid, "WRONGTYPE Operation against a key holding the wrong kind of value");
  }
  // As find(), but an absent key gives an empty collection.
  template <class T>
  base::Result<T*> open(const std::string& key) {
    if (entry(key) == nullptr) slots_[key].entry = {.value = T()};
    return std::holds_alternative<T>(slots_[key].entry.value) ? &std::get<T>(slots_[key].entry.value) : find<T>(key);
  }
  void changed(const std::string& key);
  // These do not read the key, so they do not conflict with other writers. A past expiry time erases it.
  void put(const std::string& key, Value value, Expiry expiry = {});
  void erase(const std::string& key) { put(key, {}); }
  // Whether the key is still in the state `before`. If that has a stamp, operations() checks the rest.
  bool unchanged_since(const std::string& key, const model::TxnValue& before);

  // Counts memory that the transaction has added, and fails it at a limit.
  void charge(size_t bytes);
  // Fails the transaction if it has kept the thread busy for too long.
  void check_time();
  // Fails the transaction for exceeding a limit: nothing is written.
  void exceed(std::string text);
  const std::optional<std::string>& exceeded() const { return exceeded_; }
  const std::vector<std::string>& missing() const { return missing_; }
  // The writes, with a check for each key that was read. Without writes, only the checks of watched absent keys.
  // too_large: over a limit.
  base::Result<std::vector<model::TxnOp>> operations(const std::string& table) const;

  const int64_t now_ms;
  base::Random& random;
  uint64_t script_instructions = 0;  // of all scripts so far

 private:
  struct Slot {
    Entry entry{};
    const model::TxnValue* read = nullptr;
    bool written = false;
  };
  base::Result<model::TxnOp> write_of(const std::string& table, const std::string& key, const Entry& state) const;

  const Snapshot& snapshot_;
  std::map<std::string, Slot> slots_;
  std::vector<std::string> missing_;
  std::vector<std::pair<std::string, model::TxnValue>> watched_absent_;
  size_t charged_ = 0;
  std::chrono::steady_clock::time_point started_ = std::chrono::steady_clock::now();
  std::optional<std::string> exceeded_;
};

}  // namespace cantle::respgate
