// Tables: one view of the push and quorum tables on this server.
#pragma once

#include "cmd/partd/push/push_host.h"
#include "cmd/partd/quorum.h"

namespace cantle::partd {

class Tables {
 public:
  Tables(coord::Session& session, const coord::Layout& layout, Peers& peers, MapTracker& maps, PushHost& push,
         Quorum& quorum)
      : session_(session), layout_(layout), peers_(peers), maps_(maps), push_(push), quorum_(quorum) {}

  void install(const std::string& table, std::shared_ptr<const model::Metadata> map);
  // Of a push or of a quorum table; null: unknown.
  std::shared_ptr<const model::Metadata> installed(std::string_view table) const;
  std::shared_ptr<const model::Metadata> by_uuid(const model::TableUuid& uuid) const;
  // As it is after a sync begun now.
  void read_map(const std::string& table,
                std::function<void(base::Result<std::shared_ptr<const model::Metadata>>)> done);
  void set_observed(const std::string& table, model::TxnSeq txnseq);
  void ask_about_dropped();
  std::set<model::ServerId> partners() const;
  // A push table's or a quorum table's copy.
  std::vector<push::CopyStatus> copies(std::string_view table = {}) const;  // empty: of all tables

 private:
  void check_dropped(const model::TableUuid& uuid, bool forget);
  void forget_dropped();

  coord::Session& session_;
  const coord::Layout& layout_;
  Peers& peers_;
  MapTracker& maps_;
  PushHost& push_;
  Quorum& quorum_;
  mutable std::map<model::TableUuid, std::string> names_;  // a cache for by_uuid(), which checks each hit
};

}  // namespace cantle::partd
