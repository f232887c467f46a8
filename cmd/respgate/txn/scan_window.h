// ScanWindow: reads ahead for the atomic scans of one run, so that a script's SCAN loop needs few requests and range
// checks. It holds the last page that it read. Each page that continues a scan is larger than the one before.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "lib/common/model/messages/client_messages.h"

namespace cantle::respgate {

class Workspace;

class ScanWindow {
 public:
  // As ReadSet::scan(). Throws RunStopped.
  model::ScanReply read(Workspace& run, const model::ScanRequest& request);
  // The stored keys that the run has written, by routing key.
  const std::map<std::string, const std::string*>& written(const Workspace& run);
  // True once for each page that is worth a prefetch.
  bool take_new_page() { return std::exchange(new_page_, false); }
  const std::vector<model::ScanRecord>& records() const { return page_.records; }

 private:
  void fill(Workspace& run, const model::ScanRequest& request, const std::string& from, bool continues);

  model::ScanRequest request_;
  model::ScanReply page_;
  std::vector<std::string> positions_;  // the routing keys of its records
  std::string begin_, end_;             // of the page; `end_` is empty at the end of the table
  size_t fetched_ = 0;
  bool new_page_ = false;
  std::map<std::string, const std::string*> written_;
};

}  // namespace cantle::respgate
