// WriteBuffer: the uncommitted writes of a Transaction, and their effect on what it reads. It does no I/O.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "lib/api/cantle/types.h"
#include "lib/common/model/messages/client_messages.h"

namespace cantle::api {

// Keys are in their stored form, in which equal points have equal bytes.
class WriteBuffer {
 public:
  void add(const std::string& key, TxnOp write);
  // Moves all writes to the end of `ops`.
  void take(std::vector<TxnOp>& ops);

  bool changes(const std::string& table, const std::string& key) const { return writes_.contains({table, key}); }
  // The key's new value does not depend on the stored one.
  bool replaces(const std::string& table, const std::string& key) const;
  base::Result<std::optional<Record>> apply(const std::string& table, const std::string& key,
                                            std::optional<Record> record) const;

  // The limit to read with, so that the request's is reached in spite of deletes.
  uint32_t read_limit(const model::ScanRequest& request) const;
  // `stored` was read with read_limit().
  base::Result<Page> apply(const model::Metadata& map, const model::ScanRequest& request,
                           model::ScanReply stored) const;

 private:
  std::map<std::pair<std::string, std::string>, std::vector<TxnOp>> writes_;  // by table and key
};

}  // namespace cantle::api
