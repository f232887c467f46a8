// View: the keys as a command sees them, which is the stored state plus its transaction's own writes.
//
// An accessor that needs a key or page suspends the fiber until it has arrived. If the run cannot go on, the accessor
// throws RunStopped, and so does every later one. Never call an accessor from a catch block or a destructor.
//
// Ownership: pointers to values are valid until the key is replaced or erased.
#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cmd/respgate/blocking/wait.h"
#include "cmd/respgate/data/value.h"
#include "cmd/respgate/pubsub/message.h"
#include "cmd/respgate/script/script_ref.h"
#include "cmd/respgate/txn/logic/drain_rule.h"
#include "lib/common/base/random.h"
#include "lib/common/model/messages/txn_messages.h"
#include "lib/redis/keys.h"

namespace cantle::respgate {

class Workspace;  // cmd/respgate/txn/workspace.h
class SlotMap;    // cmd/respgate/shared/logic/slot_map.h

using Snapshot = std::map<std::string, model::TxnValue>;  // by stored key

// Only the transaction and the Lua boundary catch it. The run itself records the reason.
struct RunStopped {};

struct Expiry {
  int64_t at_ms = 0;      // Unix time; 0: never
  bool relative = false;  // given as a TTL, so the server's clock determines the stored time
};

struct Entry {
  Value value{};
  Expiry expiry{};
};

struct WrittenKey {
  uint8_t db = 0;
  std::string name{};
  const Entry* entry = nullptr;
};
struct KeyEvent {
  char kind = 0;  // its class in notify-keyspace-events
  std::string name{};
  uint8_t db = 0;
  std::string key{};
};
struct KeyAccess {
  std::string stored{}, name{};
  bool written = false;
  // The stored state that a read saw. Neither is set if that is unknown.
  bool absent = false;
  uint64_t lsn = 0;
};

class View {
 public:
  explicit View(Workspace& keys);

  Entry* entry(const std::string& key);  // null if absent
  // Null if absent; the error is WRONGTYPE. Call changed() after modifying the value.
  template <class T>
  base::Result<T*> find(const std::string& key) {
    auto* found = entry(key);
    return found == nullptr ? static_cast<T*>(nullptr) : as<T>(*found);
  }
  // As find(), but an absent key gives an empty collection.
  template <class T>
  base::Result<T*> open(const std::string& key) {
    auto* found = entry(key);
    return as<T>(found != nullptr ? *found : fill_absent(key, T()));
  }
  void changed(const std::string& key);
  // These do not read the key, so they do not conflict with other writers. A past expiry time erases it.
  void put(const std::string& key, Value value, Expiry expiry = {});
  void erase(const std::string& key) { put(key, {}); }

  // These read only the first bytes of a value.
  bool exists(const std::string& key) { return expiry_of(key).has_value(); }
  std::optional<Expiry> expiry_of(const std::string& key);  // none if absent
  std::string_view type_of(const std::string& key);         // as TYPE reports it

  // Removes up to `limit` expired fields of a hash, or the key if no others remain, and publishes the events. It acts
  // once per run. Returns a measure of the work, up to `limit`.
  uint64_t expire_fields(const std::string& key, uint64_t limit);
  // The time by which fields expire. Fails with the upgrade command unless the table can store their TTLs.
  base::Result<int64_t> require_field_ttls(const std::string& key);

  // Reads keys in one request. The keys that a command declares have been read already.
  void prefetch(std::span<const std::string> keys);

  // A record outside the databases, of up to 1 MiB. An empty value is the same as none.
  const std::string& internal(std::string_view name);
  void put_internal(std::string_view name, std::string value);
  base::Status publish(const Message& message);
  void publish_event(const Message& message);  // has no limit of its own
  // Adds a keyspace event that the command's arguments do not show.
  void add_event(char kind, std::string_view name, const std::string& key);

  void block(Wait awaited);
  // Call it before a pop. True: earlier waiters of this Wait::group come first, so act as if nothing had been found.
  // The command then runs again after them.
  bool yield_to_waiters(const std::string& key, const std::string& group);
  void undo_with(Args command) { undo = std::move(command); }

  // Call it in long loops. It lets other clients run, and stops a run that has exceeded a limit.
  void check_time();
  // These neither suspend nor throw.
  void charge(size_t bytes);      // counts memory that the transaction has added, and fails it at a limit
  void release(size_t bytes);     // undoes charge()
  void exceed(std::string text);  // fails the transaction for exceeding a limit: nothing is written
  bool stopped() const;

  Workspace& workspace;
  const int64_t now_ms;
  base::Random& random;
  uint8_t db = 0;
  bool standalone = false;  // the command is not in MULTI or a script
  // The number of the command's arguments, or 0 if it only reads. It removes about that many expired fields of a hash.
  size_t write_arguments = 0;
  const Subscriptions* subscriptions = nullptr;  // may be null
  uint64_t script_instructions = 0;              // of all scripts so far
  uint32_t hits = 0, misses = 0;                 // keys that read commands found or did not find
  WaitQueue::Turn turn;
  std::optional<Wait> wait;
  Args undo;
  DrainRule drain;
  ScriptRef script{};                          // of the current step
  std::string_view event_classes{};            // see enabled_event_classes()
  std::vector<KeyEvent> further_events{};      // of the current command
  std::vector<KeyAccess>* accesses = nullptr;  // if not null, gets the keys that commands read and write
  uint64_t gateway = 0;                        // its ID; 0: count only this gateway's subscribers
  const SlotMap* slots = nullptr;              // if not null, scans are limited to this gateway's slots

 private:
  template <class T>
  static base::Result<T*> as(Entry& found) {
    if (auto* value = std::get_if<T>(&found.value)) return value;
    return base::fail(base::Code::invalid, "WRONGTYPE Operation against a key holding the wrong kind of value");
  }
  void append_message(uint8_t slot, const std::string& encoded);
  Entry& load(const std::string& key);
  Entry& fill_absent(const std::string& key, Value empty);
};

}  // namespace cantle::respgate
