#include "cmd/partd/stale/rebuilder.h"

#include <array>

#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/engine/tenures.h"
#include "lib/common/base/log.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/timeline.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"
#include "lib/control/coord/watch_history.h"

namespace cantle::partd {
namespace {
constexpr base::Duration kSurveyTimeout = std::chrono::seconds(3);
}  // namespace

void Rebuilder::run(std::set<model::ServerId> accepted, Done done) {
  accepted_ = std::move(accepted);
  done_ = std::move(done);
  enter(0);
}

void Rebuilder::enter(size_t phase) {
  static constexpr std::array<Phase, 8> kPhases = {&Rebuilder::list,
                                                   &Rebuilder::survey,
                                                   &Rebuilder::decide,
                                                   &Rebuilder::record_rollbacks,
                                                   &Rebuilder::start_timelines,
                                                   &Rebuilder::retag,
                                                   &Rebuilder::discard,
                                                   &Rebuilder::create};
  if (phase == kPhases.size() || !outcome_.waiting.empty()) return done_(outcome_);
  phase_ = phase + 1;
  const auto started = begin();
  (this->*kPhases[phase])();
  started(base::ok());
}

store::Done Rebuilder::begin() {
  pending_++;
  return lifetime_.guard([this](const base::Status& status) {
    if (!status) outcome_.waiting = base::printable(status.error().text);
    if (--pending_ == 0) enter(phase_);
  });
}

void Rebuilder::list() {
  peers_.servers().refresh([done = begin()] { done(base::ok()); });
  session_.children(layout_.distributions(), nullptr, [this, done = begin()](const base::Result<coord::Children>& all) {
    if (!all) return done(base::fail(all.error()));
    for (const auto& name : all->names)
      if (const auto d = coord::parse_distribution(name)) maps_.try_emplace(d->table);
    done(base::ok());
  });
}

void Rebuilder::survey() {
  for (const auto& entry : maps_) read_map(entry.first);
  for (const auto& server : peers_.servers().all()) {
    const auto address = server.address();
    if (!server.live || server.active.role != coord::Role::partd || server.id == peers_.self() || !address) continue;
    // Not through Links, whose state changes the replication code must see from the beginning.
    connections_.push_back(std::make_unique<rpc::Peer>(loop_, *address, peers_.options()));
    connections_.back()->call(kRpc.status, {}, kSurveyTimeout,
                              [this, done = begin()](const base::Result<std::string_view>& answer) {
                                if (const auto status = rpc::decode_message<model::StatusReply>(answer))
                                  intact_.merge(intact_replicas(*status));
                                done(base::ok());
                              });
  }
}

void Rebuilder::read_map(const std::string& table) {
  const auto done = begin();
  const auto take = [this, table, done](base::Result<client::MdClient::MapPtr> map) {
    if (!map && map.error().code != base::Code::no_such_table)
      return done(base::fail(std::move(map).error().wrap("reading the partition map of table " + table)));
    if (map && !(*map)->dropped) maps_[table] = *map;
    done(base::ok());
  };
  peers_.md().config(table, kSurveyTimeout, [this, table, take](const base::Result<model::TableConfig>& config) {
    if (!config) return take(base::fail(config.error()));
    peers_.md().get(table, config->metadata_txnseq, kSurveyTimeout, take);
  });
}

void Rebuilder::decide() {
  StaleDirectory dir{peers_.self(), storage_.engine().replicas().all(), {}, accepted_};
  for (const auto& t : dir.replicas)
    if (const auto end = storage_.engine().replicas().durable(t.id.partition)) dir.ends[t.id.partition] = *end;
  for (const auto& [table, map] : maps_) {
    if (!map) continue;
    const auto plan = plan_rebuild(*map, dir, intact_);
    plan_.discard.insert(plan_.discard.end(), plan.discard.begin(), plan.discard.end());
    plan_.create.insert(plan_.create.end(), plan.create.begin(), plan.create.end());
    outcome_.missing.insert(plan.missing.begin(), plan.missing.end());
    if (plan.rolls_back) rolled_back_.push_back(map);
    if (!plan.missing.empty())
      outcome_.waiting +=
          (outcome_.waiting.empty() ? "no running server has a current replica of table " : ", ") + table;
  }
}

// Watches must learn of the loss on every server, including those that get a replica later.
void Rebuilder::record_rollbacks() {
  if (rolled_back_.empty()) return;
  const auto add = [tables = rolled_back_, now_ms = loop_.wall_ms()](coord::WatchHistory& history) {
    for (const auto& table : tables)
      if (table->replication == model::Replication::push) history.add_rollback(table->table, now_ms);
  };
  coord::update_watch_history(session_, layout_, add, [done = begin()](const auto& history) {
    done(history.transform([](const auto&) { return base::Nothing{}; }));
  });
}

// After a conflict, another server has just started a timeline.
void Rebuilder::start_timelines() {
  for (const auto& map : rolled_back_) {
    client::ChangeSpec spec;
    spec.table = map->name;
    spec.operations.emplace_back(
        model::start_timeline(next_timeline(timeline_of(*map), loop_.wall_ms(), loop_.random().u64())));
    const auto done = begin();
    peers_.md().change(std::move(spec), kSurveyTimeout, [map, done](base::Result<model::MdChangeReply> reply) {
      if (reply || reply.error().detail == model::kTimelineDetail) return done(base::ok());
      done(base::fail(std::move(reply).error().wrap("starting a new timeline of table " + map->name)));
    });
  }
}

// The trash keeps a replica under its assignment ID, which the replacement needs.
void Rebuilder::retag() {
  base::log(base::Level::warn, "rebuilding", {{"discarded", plan_.discard.size()}, {"created", plan_.create.size()}});
  if (auto saved = storage_.set_restored(true); !saved) return begin()(saved);
  for (auto& t : plan_.discard) {
    if (t.state != store::TenureState::live) continue;
    const auto from = t.id;
    t.id.assignment = model::AssignmentId::draw(loop_.random());
    const auto done = begin();
    if (const auto begun = storage_.engine().tenures().retag(from, t.id.assignment, done); !begun) done(begun);
  }
}

void Rebuilder::discard() {
  for (const auto& t : plan_.discard) {
    const auto done = begin();
    if (const auto begun = storage_.engine().tenures().drop(t.id, done); !begun) done(begun);
  }
}

void Rebuilder::create() {
  for (auto& spec : plan_.create) {
    spec.unverified = spec.mode == store::LogMode::push && !spec.whole;
    const auto done = begin();
    if (const auto begun = storage_.engine().tenures().create(spec, done); !begun) done(begun);
  }
}

}  // namespace cantle::partd
