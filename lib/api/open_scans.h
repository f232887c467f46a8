// OpenScans: the unfinished scans of one public Client, which hold snapshots on servers.
//
// A Scanner has an owner that closes it. A cursor has none, and the application may abandon it, so the renewal of its
// snapshots is limited in time and number. Once it stops, they expire after model::kScanKeptIdle.
// Threads: the loop's.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "lib/api/cantle/result.h"
#include "lib/api/cantle/types.h"
#include "lib/client/client.h"
#include "lib/common/io/timer.h"

namespace cantle::api {

class Session;

class OpenScans {
 public:
  explicit OpenScans(client::Client& client);

  // A page was read at the cursor `from`, and the scan continues at `next`. Cursors are as the application has them.
  void advance(const std::string& table, const std::string& from, const std::string& next);
  void release(const std::string& table, const std::string& cursor, const std::function<void()>& done);

  // `options.limit` counts the records of the whole scan.
  void open_scanner(uint64_t id, std::string table, ScanOptions options);
  // Reads a page, which may be empty. Its cursor is internal, and empty at the end. A failed scan repeats its error.
  void read_scanner(Session& session, uint64_t id, const Callback<Page>& done);
  void close_scanner(uint64_t id);

  // Also waits for the releases that close_scanner() has started.
  void release_all(std::function<void()> done);

 private:
  static constexpr base::Duration kRenewCursorFor = std::chrono::minutes(10);
  static constexpr size_t kRenewedCursorsMax = 64;

  class Scanner;
  struct Cursor {
    std::string table, bytes;
    base::Instant returned;
  };

  void forget(const std::string& cursor);
  void renew();
  // Returns the function that reports the end of one more release.
  std::function<void()> begin_release();

  client::Client& client_;
  std::deque<Cursor> cursors_;  // oldest first
  io::Timer renewal_;
  std::map<uint64_t, std::shared_ptr<Scanner>> scanners_;
  size_t releasing_ = 0;
  std::function<void()> on_released_;
};

}  // namespace cantle::api
