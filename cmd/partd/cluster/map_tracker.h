// MapTracker: follows the list of tables and their partition maps, publishes the map version that this server has
// applied, and submits the map changes that its replicas request.
#pragma once

#include <map>
#include <memory>
#include <set>

#include "cmd/partd/change_batcher.h"
#include "cmd/partd/storage.h"
#include "lib/client/metadata/md_client.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/coord/timers.h"
#include "lib/common/coord/watch_set.h"

namespace cantle::partd {

class MapTracker {
 public:
  struct Events {
    std::function<void(const std::string& table, std::shared_ptr<const model::Metadata> map)> install;
    std::function<void(const std::string& table)> installed;
    std::function<void()> listed;         // the list of tables was read
    std::function<void()> maybe_dropped;  // a table may have been dropped
  };
  MapTracker(io::Loop& loop, RunState& run, Storage& storage, coord::Session& session, const coord::Layout& layout,
             client::MdClient& md, Events events)
      : loop_(loop),
        run_(run),
        storage_(storage),
        session_(session),
        layout_(layout),
        md_(md),
        events_(std::move(events)) {}

  void read_tables();
  void hint(const std::string& table, model::TxnSeq at_least);
  size_t count() const { return tables_.size(); }
  bool follows(const std::string& table) const { return tables_.contains(table); }
  bool gone(const std::string& table) const { return follows(table) && tables_.at(table).gone; }
  // Of the latest map; none if there was no map yet.
  model::TableUuid uuid(const std::string& table) const {
    return follows(table) ? tables_.at(table).uuid : model::TableUuid{};
  }
  std::set<model::TableUuid> uuids() const;  // of the followed tables
  // Whether the list of tables and the map of each have arrived.
  bool complete() const;
  // Whether the table may exist although no map of it has arrived.
  bool loading(const std::string& table) const {
    return follows(table) ? !tables_.at(table).had_map && !gone(table) : !tables_known_;
  }
  // The tables whose maps have not been found current for this long.
  std::set<std::string, std::less<>> unconfirmed_for(base::Duration age) const;

  void set_observed(const std::string& table, model::TxnSeq txnseq);
  // Neither is retried: the result shows in the map. Reports are batched.
  void change(const std::string& table, model::Operation operation);
  ChangeBatcher& reports() { return reports_; }

 private:
  struct Followed {
    std::unique_ptr<client::MapFollower> follower;
    model::Keyspace keyspace = model::Keyspace::range;
    model::TxnSeq observed_wanted, observed_done;  // observed/<server>
    bool publishing = false;
    model::TableUuid uuid;  // of the map in hand
    bool had_map = false, gone = false;
  };

  void tables_came(const std::vector<std::string>& names);
  void follow(const std::string& table, model::Keyspace keyspace);
  void map_came(const std::string& table, std::shared_ptr<const model::Metadata> map);
  void publish_observed(const std::string& table);
  void observed_failed(const std::string& table, const std::string& why);
  void submit_reports(const std::string& table, std::vector<model::Operation> operations, std::function<void()> done);

  io::Loop& loop_;
  RunState& run_;
  Storage& storage_;
  coord::Session& session_;
  const coord::Layout& layout_;
  client::MdClient& md_;
  Events events_;
  coord::LoopTimers timers_{loop_};
  coord::WatchSet tables_watch_{[this] { read_tables(); }};
  std::map<std::string, Followed> tables_;
  bool tables_known_ = false, tables_reading_ = false, tables_again_ = false;
  ChangeBatcher reports_{loop_, std::bind_front(&MapTracker::submit_reports, this)};
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
