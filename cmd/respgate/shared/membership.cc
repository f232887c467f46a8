#include "cmd/respgate/shared/membership.h"

#include <algorithm>

#include "cmd/respgate/shared/records.h"
#include "cmd/respgate/txn/errors.h"
#include "cmd/respgate/txn/workspace.h"
#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"

namespace cantle::respgate {

namespace {

constexpr std::chrono::milliseconds kGatewayLease{3000}, kLeaseRenewal{900}, kDirectoryPoll{500}, kRoundTimeout{1000};
constexpr std::chrono::seconds kCutOffAfter{5}, kIdleMemberTime{60}, kRefusedPause{10};

}  // namespace

struct Membership::Round {
  std::vector<Done> waiting;
  LocalCensus::Records records;
  base::Instant started{};
  bool polls = false, writes = false, stays = false;
  Gateways live{};
  Roster roster{};
  std::set<std::string> names{};   // to add to it
  std::set<std::string> used{};    // names that it already has
  std::set<uint64_t> undecided{};  // they keep their census, but get no clients
  bool joined = false, listed = false, complete = true;
};

Membership::Membership(io::Loop& loop, const gateway::Discovery& discovery, Executor& executor, std::string table,
                       std::string token)
    : loop_(loop),
      discovery_(discovery),
      executor_(executor),
      table_name_(std::move(table)),
      token_(std::move(token)),
      self_{loop.random().u64() | 1},
      live_{self_} {}

const Table& Membership::table() {
  if (!table_)
    table_.emplace(session_.emplace(loop_, discovery_, token_, gateway::Session::Own()), table_name_, kRoundTimeout);
  return *table_;
}

void Membership::advertise(Member addresses, bool sentinel) {
  addresses_ = std::move(addresses);
  addresses_.id = self_.id;
  if (addresses_.cluster_port != 0) locality_.emplace(addresses_.host, addresses_.servers);
  self_ = {self_.id, addresses_.host, addresses_.port, addresses_.cluster_port, sentinel && addresses_.port != 0};
  set_live({}, {});
  if (needed()) tick();
}

void Membership::discover(bool sentinel, const Done& done) {
  if (sentinel && self_.port != 0 && !std::exchange(self_.sentinel, true)) {
    discovered_ = false;
    set_live(live_, roster_);
  }
  if (discovered_ || leaving_ || loop_.now() < retry_at_) return done();
  waiting_.push_back(done);
  polled_at_ = {};
  used_at_ = loop_.now();
  start_round();
}

void Membership::reload(const Done& done) {
  discovered_ = false;
  discover(false, done);
}

void Membership::use_name(const std::string& name) {
  if (std::ranges::count(roster_.names, name) != 0) {
    used_names_.insert(name);
  } else if (unstored_names_.size() < Roster::kNamesMax) {
    unstored_names_.insert(name);
    discovered_ = false;
  }
}

void Membership::leave(base::Duration grace, const Done& done) {
  leaving_ = true;
  if (!listed_) return done();
  if (addresses_.sentinel_port == 0 && addresses_.cluster_replica_port == 0) grace = {};
  waiting_.emplace_back([this, grace, done] {
    const bool found_by_clients = self_.sentinel || self_.cluster_port != 0;
    if (!found_by_clients || listed_ || live_ == Gateways{self_}) return done();
    table().client().after(std::max<base::Duration>(kDirectoryPoll * 3 / 2, grace), done);
  });
  start_round();
}

void Membership::count(uint8_t kind, const std::string& name, size_t number) {
  if (census_.changed.empty()) loop_.defer(lifetime_.guard([this] { start_round(); }));
  census_.set(kind, name, number);
  used_at_ = loop_.now();
}

bool Membership::await_announcement(Done done) {
  if (census_.changed.empty() || !error_.empty() || leaving_) return false;
  waiting_.push_back(std::move(done));
  return true;
}

// A gateway that has left stops reading the list, and no other redirects to it.
base::Instant Membership::confirmed_at() const { return leaving_ && !listed_ ? loop_.now() : confirmed_at_; }

bool Membership::cut_off() const { return !error_.empty() && outage_ && loop_.now() - answered_at_ > kCutOffAfter; }

bool Membership::needed() const {
  return !leaving_ && (self_.sentinel || self_.cluster_port != 0 || !census_.empty() ||
                       (used_at_ != base::Instant() && loop_.now() - used_at_ < kIdleMemberTime));
}

void Membership::tick() {
  if (!needed() && !listed_ && !running_) {
    timer_.stop();
    discovered_ = false;
    error_.clear();
    if (!leaving_) set_live({}, {});
    return;
  }
  if (listed_ && needed() && loop_.now() - renewed_at_ >= kLeaseRenewal) renew_lease([] {});
  polled_at_ = {};
  start_round();
}

// It does not wait for a round, which may be slow.
void Membership::renew_lease(const Done& done) {
  const auto sent = renewed_at_ = loop_.now();
  const model::TxnOp put{.op = model::TxnOpKind::put,
                         .table = table_name_,
                         .key = internal_key(self_.lease_record()),
                         .value = "1",
                         .ttl_ms = kGatewayLease.count()};
  table().transact({put}, {.timeout = kRoundTimeout, .drain = true}, [this, sent, done](const auto& reply) {
    lease_ = reply ? base::ok() : base::fail(resp_error(reply.error(), false));
    if (reply) leased_until_ = std::max(leased_until_, sent + kGatewayLease);
    done();
  });
}

void Membership::start_round() {
  if (!timer_.active()) {
    timer_.start(kDirectoryPoll, kDirectoryPoll);
    answered_at_ = loop_.now();
  }
  if (running_ || (loop_.now() < retry_at_ && waiting_.empty()) || (leaving_ && !listed_ && waiting_.empty())) return;
  running_ = true;
  ++rounds_;
  const auto round = std::make_shared<Round>(Round{std::exchange(waiting_, {}), std::exchange(census_.changed, {})});
  round->polls = polled_at_ == base::Instant() || !listed_ || undecided_;
  round->stays = needed();
  round->names = unstored_names_;
  round->used = used_names_;
  round->started = polled_at_ = loop_.now();
  const auto run = [this, round] {
    round->writes = !round->stays || loop_.now() < leased_until_;
    transact_shared(
        executor_, table(), [this, round](View& view) { return run_round(view, *round); },
        lifetime_.guard([this, round](const Outcome& outcome) { end_round(*round, outcome); }));
  };
  const auto begin = [this, round, run](const base::Status& verified) {
    if (!verified) return end_round(*round, base::fail(resp_error(verified.error(), false)));
    if (locality_) {
      locality_->update(table());
      addresses_.servers = locality_->servers();
    }
    round->stays&& loop_.now() + kRoundTimeout > leased_until_ ? renew_lease(run) : run();
  };
  table().verify(begin);
}

Outcome Membership::run_round(View& view, Round& round) const {
  view.workspace.prefetch({{internal_key(kDirectoryRecord)}, {internal_key(kRosterRecord)}});
  const auto stored = view.internal(kDirectoryRecord);
  const auto before = directory_of(view.workspace, stored);
  auto directory = before;
  if (round.polls) {
    auto leases = peek_shared(view.workspace, lease_records(directory.gateways));
    for (size_t i = 0; i < leases.size(); ++i)
      if (directory.gateways[i].id == self_.id) leases[i] = "1";
    round.undecided = remove_gone(view.workspace, directory.gateways, leases);
  }
  if (!round.stays) std::erase_if(directory.gateways, [this](const Gateway& g) { return g.id == self_.id; });
  round.listed = round.writes && round.stays && directory.add(self_);
  round.joined = round.listed && !before.has(self_.id);
  round.live = directory.gateways;
  std::erase_if(round.live, [&](const Gateway& gateway) { return round.undecided.contains(gateway.id); });
  const auto known = round.roster = roster_of(view.workspace, view.internal(kRosterRecord));
  round.roster.update(addresses_, directory.gateways);
  if (listed_ && round.listed && forget_after.count() > 0 && known.steps == roster_.steps &&
      round.started - aged_at_ >= aging_step(forget_after))
    round.roster.age(directory.gateways, forget_after);
  for (const auto& name : round.used) round.roster.use_name(name);
  for (const auto& name : round.names) round.roster.add_name(name);
  if (locality_) round.roster.placement.follow(locality_->placement());
  if (round.listed && round.roster != known) view.put_internal(kRosterRecord, wire::encode(round.roster));
  if (!round.writes) return Reply::ok();
  if (directory.gateways != before.gateways)
    view.put_internal(kDirectoryRecord, directory.gateways.empty() ? "" : wire::encode(directory));
  if (round.listed) round.complete = census_.write(view, round.records, self_.id, directory);
  return Reply::ok();
}

void Membership::end_round(Round& round, const Outcome& outcome) {
  running_ = false;
  discovered_ = true;
  const auto* failure = !outcome ? &outcome.error() : round.writes || lease_ ? nullptr : &lease_.error();
  auto error = failure != nullptr ? failure->text : "";
  outage_ = failure != nullptr && is_try_again(*failure);
  if (outcome || !outage_) answered_at_ = loop_.now();
  if (outcome) listed_ = round.listed;
  if (outcome) undecided_ = !round.undecided.empty();
  if (!round.stays && loop_.now() > leased_until_) listed_ = false;  // its entry no longer counts
  if (round.stays && !(outcome && round.listed)) census_.changed.merge(round.records);
  // An earlier round may have joined without knowing it.
  if (round.stays && (round.joined || !outcome)) census_.mark_all_changed();
  if (outcome && round.writes && round.stays && !round.listed) error = "the table already has 256 gateways";
  if (!outcome && !outage_) {
    retry_at_ = loop_.now() + kRefusedPause;
    listed_ = false;
  }
  if (!round.complete && listed_)
    base::log(base::Level::warn, "census_full", {{"hint", "other gateways do not count some subscribers or clients"}});
  report(error);
  if (outcome && round.listed) settle_names(round);
  if (!outcome || round.joined || round.roster.steps != roster_.steps) aged_at_ = loop_.now();
  if (outcome) confirmed_at_ = round.started;
  if (outcome) set_live(std::move(round.live), std::move(round.roster));
  if (!outcome && !outage_) set_live({}, {});
  for (const auto& done : round.waiting) done();
  if (!waiting_.empty() || (error_.empty() && listed_ && !census_.changed.empty())) start_round();
}

// The round has stored its names.
void Membership::settle_names(const Round& round) {
  if (!has_listeners || !has_listeners())
    for (const auto& name : round.used) used_names_.erase(name);
  for (const auto& name : round.names) used_names_.insert(unstored_names_.extract(name));
  std::erase_if(used_names_, [&](const auto& name) { return std::ranges::count(round.roster.names, name) == 0; });
}

void Membership::report(const std::string& error) {
  if (error_.empty() && !error.empty())
    base::log(base::Level::warn, "gateway_not_listed",
              {{"error", error}, {"hint", "other gateways do not see this one; see cantle-redis(7)"}});
  if (!error_.empty() && error.empty() && listed_) base::log(base::Level::notice, "gateway_listed", {});
  error_ = error;
}

void Membership::set_live(Gateways gateways, Roster roster) {
  Directory directory{.gateways = std::move(gateways)};
  if (!leaving_ || directory.gateways.empty()) directory.add(self_);
  roster.update(addresses_, directory.gateways);
  for (const auto& name : unstored_names_) roster.add_name(name);
  if (directory.gateways == live_ && roster == roster_) return;
  const auto previous = sentinel_view();
  const SlotMap map(directory.gateways, roster, *slots_[0], loop_.now());
  const auto from = [&](uint16_t port) {
    return std::make_shared<const SlotMap>(map.seen_from(node_name(addresses_.host, port)));
  };
  const auto slots =
      std::exchange(slots_, SlotMaps{from(addresses_.cluster_port), from(addresses_.cluster_replica_port)});
  live_ = std::move(directory.gateways);
  roster_ = std::move(roster);
  if (on_change) on_change(previous, slots);
}

}  // namespace cantle::respgate
