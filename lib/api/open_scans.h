// OpenScans: the unfinished consistent scans of one public Client, each of which holds snapshots on servers.
// Threads: the loop's.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "lib/client/client.h"

namespace cantle::api {

class OpenScans {
 public:
  explicit OpenScans(client::Client& client) : client_(client) {}

  // A page was read at the cursor `from`, and the scan continues at `next`.
  void advance(const std::string& table, const std::string& from, const std::string& next);
  void release(const std::string& table, const std::string& cursor, std::function<void()> done);
  void release_all(const std::function<void()>& done);

 private:
  struct Scan {
    std::string table;
    base::Instant expires;  // on the server
  };

  client::Client& client_;
  std::map<std::string, Scan> by_cursor_;
};

}  // namespace cantle::api
