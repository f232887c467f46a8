// Model: which writes each table of each site must have, now and at every past time. It does no I/O.
//
// A table must have a write from when the write is acknowledged there, or is read there, until an action passes on a
// loss that a command reported. The checks throw a Violation.
#pragma once

#include <functional>
#include <map>
#include <set>

#include "test/drill/world.h"

namespace cantle::drill {

using base::WallMs;
using WriteId = size_t;  // transaction n has the writes 2n and 2n + 1
using WriteIds = std::set<WriteId>;
constexpr WallMs kForever = UINT64_MAX;

struct Write {
  enum class Outcome : uint8_t { unknown, acknowledged, refused };
  Site site = 0;
  std::string table, key;
  WallMs sent = 0, ended = kForever;
  Outcome outcome = Outcome::unknown;
};

struct Contents {
  WriteIds writes;
  std::string option;  // the value of kAlteredOption
};
using Tables = std::map<std::string, Contents>;
inline const std::string kAlteredOption = "tombstone_grace";

class Model {
 public:
  WriteId add(Write write);
  void end(WriteId id, Write::Outcome outcome, WallMs now);
  void abandon(Site site, WallMs now);  // its clients have stopped, so their writes in flight end as unknown
  const Write& write(WriteId id) const { return writes_.at(id); }
  // The writes that the table had to have at `at`, and still at `until`.
  WriteIds required(Site site, const std::string& table, WallMs at, WallMs until = 0) const;

  // The table must keep what a read returned.
  void keep(Site site, const std::string& table, const Contents& contents, WallMs now);
  // Copies of later instants must have the same option, and none of the older writes that this read lacks.
  void describe_primary(Site site, const std::string& table, const Contents& contents, WallMs began);
  // From `at`, the table may differ from its last description by more than clients' writes.
  void forget_description(Site site, const std::string& table, WallMs at);

  // A command reported that the selected writes may be missing from `at` on.
  void lose(Site site, const std::string& table, WallMs at, const std::function<bool(WriteId)>& selected);
  // The operator replaced the table, or was told that it may have parts of the transactions sent until `now`.
  void disturb(Site site, const std::string& table, WallMs began, WallMs now);
  bool disturbed_since(Site site, const std::string& table, WallMs since) const;

  // `what` names the copy in messages.
  void check_has(const std::string& what, const WriteIds& found, const WriteIds& wanted) const;
  // The copy must be the state of these tables of `source` at one instant, from `at` to `latest`.
  void check_instant(const std::string& what, const Tables& copy, Site source, WallMs at, WallMs latest) const;

 private:
  struct Period {
    WallMs from = 0, until = kForever;
    bool includes(WallMs time) const { return from < time && time < until; }
  };
  struct History {
    std::map<WriteId, WallMs> required_since;
    std::vector<std::pair<WriteId, Period>> lost;
    std::vector<std::pair<Contents, Period>> descriptions;
    std::vector<Period> disturbances;
  };
  const History& history(Site site, const std::string& table) const;
  bool may_be_partial(WriteId id, WallMs at) const;
  std::string text(WriteId id) const;

  std::vector<Write> writes_;
  std::map<std::pair<Site, std::string>, History> histories_;
};

}  // namespace cantle::drill
