// SharedSettings: this gateway's copy of the settings that all gateways of a table share.
//
// Commands use a copy that is at most kSettingsLease old, so a change is in force everywhere after that time. The
// exception is a gateway that can reach no up-to-date replica of the record: it keeps its copy rather than refuse
// writes to the other partitions. The record is read only while there are commands, with `own_client` or else the
// token of a caller.
#pragma once

#include "cmd/respgate/server/table.h"
#include "lib/common/base/lifetime.h"

namespace cantle::respgate {

constexpr std::chrono::milliseconds kSettingsLease{1000}, kSettingsRefresh{300};
constexpr const char* kSettingsRecord = "settings";

struct Settings {
  struct Flush {
    std::optional<std::string> principal{};  // none: all
    uint64_t id = 0;                         // random
    CANTLE_FIELDS(principal, id)
    friend bool operator==(const Flush&, const Flush&) = default;
  };
  std::string keyspace_events{};
  std::vector<Flush> script_flushes{};  // the latest ones
  CANTLE_FIELDS(keyspace_events, script_flushes)
};

class SharedSettings {
 public:
  using Done = std::function<void()>;

  // Whether the copy can be used without a refresh(). May start one in the background.
  bool ready(const Table& table);
  // Calls `done`, possibly at once, when the copy is ready or an attempt to read it has failed.
  void refresh(const Table& table, const Done& done);
  // Likewise, but the attempt starts after this call.
  void reload(const Table& table, const Done& done);

  const Settings& current() const { return current_; }
  const base::Status& known() const { return known_; }  // fails if no attempt has succeeded; the error is a reply

  std::function<void(const Settings& previous)> on_read;
  client::Client* own_client = nullptr;

 private:
  void next_read(const Table& table, const Done& done);
  void read(const Table& table);
  void finish(const base::Result<model::GetReply>& reply, bool linearizable);

  Settings current_;
  std::optional<model::Version> version_;  // none until it has been read
  base::Status known_ = base::ok();
  base::Instant read_at_{}, degraded_until_{};
  bool reading_ = false;
  std::vector<Done> waiting_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::respgate
