// ScannedWrites: a transaction's writes to one table, as its next scan must see them. It does no I/O.
//
// The application can go on writing while a scan is pending, so a scan cannot use the WriteBuffer. Each scan instead
// brings the changes since the previous one. Its cost thus follows those changes and its result, not all the writes.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/api/own_writes.h"
#include "lib/api/txn/interval_set.h"
#include "lib/common/model/key_mapping.h"

namespace cantle::api {

struct WriteChanges {
  std::map<std::string, BufferedOpPtr> keys{};           // null: all its writes were undone
  std::vector<std::optional<model::Interval>> ranges{};  // deleted, in order; unset: the latest one was undone
};

class ScannedWrites {
 public:
  void update(const WriteChanges& changes);
  bool deletes(std::string_view key) const;
  // `stored` has no record that deletes() names.
  base::Result<Page> merge(const model::ScanRequest& request, client::TxnScanResult stored);

 private:
  void set_live(const std::string& key, const BufferedOpPtr& last);
  void use_mapping(const model::KeyMapping& mapping);

  std::map<std::string, BufferedOpPtr, std::less<>> keys_;
  IntervalSet deleted_;  // except for keys_
  const model::KeyMapping* mapping_ = &model::identity_mapping();
  std::map<std::string, const BufferedOp*> live_;  // those of keys_ that are not deleted, by routing key
};

}  // namespace cantle::api
