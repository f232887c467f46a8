// Workspace: the decoded values and pending writes of one run of a transaction, by stored key.
//
// A function that reads can suspend, and throws RunStopped once the run has a Stop.
#pragma once

#include <algorithm>
#include <map>
#include <set>
#include <span>

#include "cmd/respgate/data/view.h"
#include "cmd/respgate/tree/page_source.h"
#include "cmd/respgate/txn/read_set.h"
#include "cmd/respgate/txn/scan_window.h"

namespace cantle::respgate {

// The stored key of a name, or "" if it has none.
std::string locate_key(uint8_t db, const std::string& name);

class RemoteCensus;  // cmd/respgate/shared/census.h

struct Stop {
  enum class Cause : uint8_t {
    stale,    // something that the run read has changed, or it must wait for memory
    refused,  // a limit or damage, which counts only if the reads were consistent
    request,  // a request failed
  };
  Cause cause = Cause::stale;
  base::Error error{};
};

class Workspace final : public PageSource {
 public:
  struct Slot {
    Entry entry{};
    bool written = false;
    std::string name{};       // if written
    TreeId tree = 0;          // as stored
    uint64_t expires_ms = 0;  // likewise, if it was loaded
  };

  struct TtlHash {
    FieldTtlHeader stored{};
    bool due = false;     // it has expired fields, and the run has not written it
    bool edited = false;  // by more than the removal of such fields
    bool staged = false;  // an import is building it, so nothing in it expires yet
  };

  // `may_divide_reads`: read in several requests if one would be too large. May suspend.
  Workspace(Store& table, ReadSet& read_set, bool may_divide_reads);

  void prefetch(std::vector<KeyRead> keys);
  const model::TxnValue& read(const std::string& key, bool whole);  // ignores this run's writes
  // Splits a record into its key's name and its value.
  NamedRecord split(const std::string& key, std::string_view record);
  Slot* loaded(const std::string& key);  // null unless it was loaded or written
  Slot& load(const std::string& key);
  Slot& modify(uint8_t db, const std::string& name);  // does not read
  // Whether the key is still in the state `before`. If that has a stamp, the commit checks the rest.
  bool unchanged_since(const std::string& key, const model::TxnValue& before);
  const std::string* head_of(TreeId tree) const;  // the key from which it was loaded, if any

  // These use the servers' clock, so that a wrong clock on the gateway deletes nothing. `key` selects the server.
  int64_t server_time(const std::string& key, const Expiry& expiry);
  bool has_passed(const std::string& key, const Expiry& expiry);
  // The servers' clock minus now_ms, for replies. It is constant in a run, and an estimate if they do not answer.
  int64_t clock_offset_ms(const std::string& key = "clock");
  int64_t field_time(const std::string& key);  // the servers' time, by which hash fields expire; constant in a run
  // Whether the record, of which the first bytes suffice, is a hash whose fields have all expired.
  bool has_ended(const std::string& key, std::string_view record);

  void check_time();
  void charge(size_t bytes);
  void release(size_t bytes) { charged_ -= std::min(charged_, bytes); }
  size_t memory() const { return charged_ + reads.bytes(); }
  bool is_large() const { return large_; }  // it has more time
  void note_large_scan();
  ScanWindow& scans();
  bool has_one_unit() const { return may_divide_reads_; }

  void set_stop(Stop reason);  // the first one counts
  [[noreturn]] void stop(Stop reason);
  [[noreturn]] void refuse(std::string text) { stop({Stop::Cause::refused, {base::Code::too_large, std::move(text)}}); }
  const std::optional<Stop>& stopped() const { return stop_; }
  template <class T>
  T require(base::Result<T> result) {
    if (!result) stop({Stop::Cause::request, result.error()});
    return std::move(*result);
  }

  std::vector<PageRecord> read_pages(const std::vector<std::string>& keys) override;
  void bad_page(TreeId tree) override;
  void page_used(size_t copied) override;

  Store& store;
  ReadSet& reads;
  int64_t now_ms = 0;
  std::map<std::string, Slot> slots;
  std::map<std::string, std::string> records;  // writes of internal records; an empty value deletes
  std::vector<model::TxnOp> watch_checks;      // of watched keys that are absent
  std::vector<Garbage> garbage;                // what the run and its commit may leave to the sweeper
  uint64_t write_uses = 0;                     // grows with each write, and each read of one
  size_t scanned = 0;                          // records
  size_t script_bytes = 0;                     // of the Lua heap
  bool deleted_directly = false;               // outside the commit, by a flush
  bool left_garbage = false;                   // the commit does not delete all the pages that it frees

  std::map<std::string, TtlHash> ttl_hashes;  // the slots that had field TTLs when they were loaded
  std::optional<std::string> schedule_state;  // these two are cached by may_have_ended_hashes()
  std::optional<bool> schedule_due;

  // The keys and groups on which commands have blocked in this run.
  std::set<std::pair<std::string, std::string>> awaited;

  std::vector<const std::string*> written_keys;                // of `slots`, once there is a scan window
  std::optional<std::vector<WrittenKey>> write_log;            // if set, modify() appends to it
  std::map<uint8_t, size_t> published;                         // bytes, by message_slot()
  uint8_t ordered_slot = 0;                                    // the message record that is being filled
  std::map<uint64_t, std::shared_ptr<RemoteCensus>> censuses;  // by View::gateway
  std::unique_ptr<ScanWindow> scan_window;                     // see scans()
  bool reports_expiry = false;  // an expired key must be deleted, and not just overwritten, to cause its event

 private:
  void throw_if_stopped() const;
  void check_size();
  void hide_expired_fields(const std::string& key, Hash& hash);
  void fetch(std::span<const KeyRead> keys);

  const bool may_divide_reads_;
  std::map<TreeId, std::string> heads_;
  size_t charged_ = 0, copied_ = 0;
  bool large_ = false;
  std::optional<base::Duration> started_;  // the transaction's running time before this run
  std::optional<int64_t> clock_offset_ms_, field_time_ms_;
  std::optional<Stop> stop_;
};

}  // namespace cantle::respgate
