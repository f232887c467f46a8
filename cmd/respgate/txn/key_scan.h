// KeyScan: lists Redis keys in the order of their hashes, and hides internal records.
//
// An atomic scan includes the run's own writes, and the commit checks that its ranges are unchanged. Any other scan
// gets a new deadline for each page. It lists the keys of one instant if it is `instant`, and is otherwise linearizable
// only for each key.
#pragma once

#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

struct ScannedKey {
  uint32_t hash = 0;
  std::string stored{};
  uint8_t db = 0;
  std::string name{};
  std::string_view type{};  // if requested
};

class KeyScan {
 public:
  struct Options {
    std::optional<uint8_t> db{};  // none: all
    bool atomic = false;
    uint32_t from_hash = 0, page_records = 1000;
    bool with_types = false;
    const SlotMap* slots = nullptr;  // if not null, only the keys of this gateway's slots
    bool with_ended = false;         // also the hashes whose fields have all expired
    bool instant = false;
    bool with_values = false;  // read them, so that no key needs a second read
  };

  // These throw RunStopped.
  KeyScan(Workspace& workspace, const Options& options);
  std::vector<ScannedKey> next_page();  // may be empty before the end
  uint64_t count();                     // of the remaining keys
  bool at_end() const { return request_.cursor.empty(); }
  uint32_t next_hash() const;  // no later page has a lower one
  // A key is missing, because it was deleted before its long name or its field TTLs could be read.
  bool missed_key() const { return missed_key_; }

 private:
  std::optional<ScannedKey> select(const std::string& stored) const;
  bool describe(ScannedKey& key, std::string record);
  void remove_ended(std::vector<ScannedKey>& keys);
  void add_written(const std::string& begin, std::vector<ScannedKey>& keys);

  Workspace& run_;
  const Options options_;
  model::ScanRequest request_;
  std::string bound_;     // the routing key at which the next page starts
  uint64_t counted_ = 0;  // by the servers
  bool checks_ended_ = false, missed_key_ = false;
};

}  // namespace cantle::respgate
