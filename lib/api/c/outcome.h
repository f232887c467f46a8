// Outcome: a cantle_result, and the memory that it points to.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "lib/api/cantle.h"
#include "lib/api/cantle/types.h"

namespace cantle::api {
struct Batch;
}

namespace cantle::capi {

// The result of a commit that has to be repeated.
struct Conflict {};

// The result of cantle_scanner_next().
struct Scanned {
  Page page;
  bool more = false;
};

class Outcome {
 public:
  Outcome();
  Outcome(const Outcome&) = delete;
  Outcome& operator=(const Outcome&) = delete;

  // Call it once.
  template <class T>
  void set(Result<T> result) {
    const auto kept = std::make_shared<const Result<T>>(std::move(result));
    source_ = kept;
    *kept ? describe(kept->value()) : describe(kept->error());
  }
  const cantle_result& view() const { return view_; }

 private:
  void describe(const Error& error);
  void describe(Conflict);
  void describe(std::monostate) {}
  void describe(int64_t number) { view_.number = number; }
  void describe(uint64_t number) { view_.number = static_cast<int64_t>(number); }
  void describe(bool existed) { view_.number = existed ? 1 : 0; }
  void describe(const Version& version);
  void describe(const Written& written);
  void describe(const Counter& counter);
  void describe(const std::vector<Version>& versions);
  void describe(const Record& record);
  void describe(const Records& records);
  void describe(const std::vector<std::optional<RecordHead>>& heads);
  void describe(const Page& page);
  void describe(const Scanned& scanned);
  void describe(const std::vector<Event>& events);
  void describe(const Changes& changes);
  void describe(const api::Batch& batch);
  void describe(const std::vector<Table>& tables);
  void describe(const TxnResponse& response);
  void publish_records();

  cantle_result view_{};
  std::shared_ptr<const void> source_;
  std::string message_;
  std::vector<cantle_record> records_, scanned_;
  std::vector<cantle_page> pages_;
  std::vector<cantle_table> tables_;
};

cantle_bytes view_of(const std::string& bytes);
cantle_key view_of(const Key& key);

}  // namespace cantle::capi
