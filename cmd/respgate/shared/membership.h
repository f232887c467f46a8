// Membership: keeps this gateway in the table's directory, announces its census, and follows the other gateways.
//
// It uses the gateway's own credentials, and only while it has a census or takes part in discovery. A gateway is live
// while its lease record exists; the servers expire it, so the gateways' clocks do not matter. Any gateway can serve
// any command, so a wrong list costs speed and never data. If it cannot write, it lists itself after the live gateways.
#pragma once

#include "cmd/respgate/server/executor.h"
#include "cmd/respgate/shared/census.h"
#include "cmd/respgate/shared/locality.h"
#include "cmd/respgate/shared/logic/sentinel_view.h"
#include "cmd/respgate/shared/logic/slot_map.h"
#include "lib/common/io/timer.h"

namespace cantle::respgate {

class Membership {
 public:
  using Done = std::function<void()>;
  using SlotMaps = std::array<std::shared_ptr<const SlotMap>, 2>;  // of the cluster port and the cluster replica port

  Membership(io::Loop& loop, const gateway::Discovery& discovery, Executor& executor, std::string table,
             std::string token);

  // Sets the addresses that clients are given. It takes part in discovery if it has a cluster port or `sentinel`.
  // Without `addresses.servers`, it finds its local servers itself.
  void advertise(Member addresses, bool sentinel);
  // Makes it a candidate for primary if `sentinel`. Calls `done`, possibly at once, when it has tried to read the list.
  void discover(bool sentinel, const Done& done);
  // Calls `done` when it has tried to read the list again.
  void reload(const Done& done);
  // Adds a valid service name to the roster, or keeps it there. The next discover() waits until a new one is stored.
  void use_name(const std::string& name);
  // Calls `done` when the other gateways have had time to notice. With a Sentinel port or a cluster replica port, it
  // also gives their clients `grace` to move.
  void leave(base::Duration grace, const Done& done);

  void count(uint8_t kind, const std::string& name, size_t number);
  // Calls `done` when the changes so far have been written or have failed, in order. False: there is no need to wait.
  bool await_announcement(Done done);
  uint64_t next_round() const { return rounds_ + 1; }  // the one that it would wait for

  const Gateway& self() const { return self_; }
  const Member& addresses() const { return addresses_; }
  const Gateways& live() const { return live_; }
  const Roster& roster() const { return roster_; }
  SentinelView sentinel_view() const { return {live_, roster_, addresses_}; }
  const SlotMaps& slots() const { return slots_; }
  base::Instant confirmed_at() const;  // the slots were current at this time or later
  bool has_error() const { return !error_.empty(); }
  bool cut_off() const;  // the servers have not answered for a while, so clients should ask another gateway
  bool leaving() const { return leaving_; }
  const Table& table();  // with the gateway's own credentials

  std::function<void(const SentinelView&, const SlotMaps&)> on_change;  // gets the previous ones
  // While it is true, the names that this gateway was asked for stay in use: their clients may only wait for events.
  std::function<bool()> has_listeners;
  std::chrono::seconds forget_after{0};  // the limit of Roster::age(); 0: never

 private:
  struct Round;

  bool needed() const;
  void tick();
  void renew_lease(const Done& done);
  void start_round();
  Outcome run_round(View& view, Round& round) const;
  void end_round(Round& round, const Outcome& outcome);
  void settle_names(const Round& round);
  void report(const std::string& error);
  void set_live(Gateways gateways, Roster roster);

  io::Loop& loop_;
  const gateway::Discovery discovery_;
  Executor& executor_;
  const std::string table_name_, token_;
  std::optional<gateway::Session> session_;
  std::optional<Table> table_;

  Gateway self_;
  Member addresses_;
  Gateways live_;
  Roster roster_;
  std::set<std::string> unstored_names_, used_names_;
  base::Instant aged_at_{};           // when it last saw Roster::steps change
  std::optional<Locality> locality_;  // with a cluster port
  SlotMaps slots_{std::make_shared<SlotMap>(), std::make_shared<SlotMap>()};
  LocalCensus census_;
  std::vector<Done> waiting_;  // for the next round
  base::Instant used_at_{}, answered_at_{}, renewed_at_{}, leased_until_{}, polled_at_{}, confirmed_at_{}, retry_at_{};
  uint64_t rounds_ = 0;
  base::Status lease_ = base::ok();  // of the last renewal
  std::string error_;
  bool outage_ = false;  // error_ is temporary
  bool running_ = false, listed_ = false, discovered_ = false, leaving_ = false, undecided_ = false;
  io::Timer timer_{loop_, [this] { tick(); }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::respgate
