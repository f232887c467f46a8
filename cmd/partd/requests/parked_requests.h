// ParkedRequests: requests that wait for a newer partition map, within limits on their number, size and time.
#pragma once

#include <deque>
#include <map>

#include "cmd/partd/tables.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd {

class ParkedRequests {
 public:
  static constexpr base::Duration kUnknownWait = std::chrono::seconds(2);  // for the map of a table that was just made

  ParkedRequests(io::Loop& loop, coord::Session& session, MapTracker& maps, const Tables& tables)
      : loop_(loop), session_(session), maps_(maps), tables_(tables) {}

  void park(const std::string& table, model::TxnSeq at_least, base::Instant deadline, size_t bytes,
            std::function<void()> again, std::function<void()> give_up);
  // A table that this server does not know may have been made a moment ago: it looks before it says so.
  void park_unknown(const std::string& table, base::Instant deadline, size_t bytes, std::function<void()> again,
                    std::function<void()> give_up);
  // The error for a client whose table has no map here: `missing`, unless the map may still arrive.
  base::Error unknown_table(const std::string& table, base::Error missing) const;
  // Two choices for `give_up`: fail with unknown_table(), or because the newer map did not arrive in time.
  std::function<void()> fail_unknown(const std::string& table, const rpc::Responder& responder,
                                     const base::Error& missing) const;
  static std::function<void()> fail_late(const rpc::Responder& responder);
  void unpark(const std::string& table);
  void expire_parked();
  // Fails the requests for tables that do not exist.
  void refuse_unlisted();
  size_t count() const { return parked_count_; }

 private:
  struct Parked {
    base::Instant deadline;
    model::TxnSeq at_least;
    size_t bytes = 0;
    std::function<void()> again;
    std::function<void()> give_up;
  };
  void refuse_unknown(const std::string& table);

  io::Loop& loop_;
  coord::Session& session_;
  MapTracker& maps_;
  const Tables& tables_;
  std::map<std::string, std::deque<Parked>> parked_;
  size_t parked_count_ = 0, parked_bytes_ = 0;

  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
