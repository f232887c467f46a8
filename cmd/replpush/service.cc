#include "cmd/replpush/service.h"

#include <algorithm>
#include <sstream>
#include <utility>

#include "lib/common/base/log.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/metadata_codec.h"

namespace cantle::replpush {

using base::Code;
using base::Level;
using base::Status;

namespace {

constexpr base::Duration kTickEvery = std::chrono::milliseconds(50);
constexpr base::Duration kTickHurried = std::chrono::milliseconds(10);
constexpr base::Duration kViewEvery = std::chrono::seconds(1);
// A view costs time for each replica held, so requests for one are spaced out in proportion.
constexpr base::Duration kViewPausePerReplica = std::chrono::microseconds(10);
constexpr base::Duration kAttachEvery = std::chrono::milliseconds(200);
constexpr base::Duration kLookEvery = std::chrono::milliseconds(5);  // at most so often, however busy the journal
constexpr base::Duration kLiveEvery = std::chrono::milliseconds(20);
constexpr base::Duration kViewTimeout = std::chrono::seconds(5);
constexpr base::Duration kReleaseEvery = std::chrono::seconds(5);
constexpr base::Duration kQuietStart = std::chrono::seconds(5);  // for a partd that starts at the same time
constexpr int kViewFailuresMax = 3;  // timeouts in a row, then the partd counts as gone

rpc::Identity identity_of(const Config& config) {
  rpc::Identity identity;
  identity.token = config.token;
  identity.role = "replpush";
  identity.id = config.id.name.empty() ? identity.role : config.id.name;  // any ID claims a reserved connection
  return identity;
}

// A partd that started with us answers within milliseconds. One that has taken long so far is asked less often.
base::Duration startup_retry(base::Duration waited, base::Duration longest) {
  return std::clamp<base::Duration>(waited / 8, kTickHurried, longest);
}

}  // namespace

Service::Service(host::Host& host, Config config)
    : loop_(host.loop()),
      config_(std::move(config)),
      mover_(host.random()),
      source_(host, config_.data_dir, config_.batch_bytes_max),
      partd_(host, {config_.partd, config_.coord, config_.cluster, config_.id, identity_of(config_)},
             [this] { refresh_view(); }),
      targets_(loop_, identity_of(config_)),
      tick_(loop_, [this] { tick(); }),
      view_timer_(loop_, [this] { refresh_view(); }),
      attach_timer_(loop_, [this] { attach_soon(); }),
      look_timer_(loop_, [this] { look_at_logs(); }),
      started_(loop_.now()),
      waits_for_("the partition server's first start in " + config_.data_dir +
                 "; if it is running, check that --data-dir is its data directory") {}

Service::~Service() = default;

void Service::start(std::function<void()> ready, std::function<void(base::Error)> failed) {
  ready_ = std::move(ready);
  failed_ = std::move(failed);
  source_.on_fatal([this](base::Error e) { failed_(std::move(e)); });
  attach_soon();
}

void Service::stop(std::function<void()> done) {
  tick_.stop();
  view_timer_.stop();
  attach_timer_.stop();
  look_timer_.stop();
  if (!opened_) return loop_.defer(std::move(done));
  feed(mv::ViewLost{loop_.now(), "replpush is stopping"});
  source_.flush(std::move(done));
}

// --- The directory -----------------------------------------------------------------------------------

void Service::attach_soon() {
  auto status = attach();
  if (!status) return failed_(std::move(status).error());
  if (opened_) return;
  report_long_wait();
  attach_timer_.start(startup_retry(loop_.now() - started_, kAttachEvery));
}

void Service::report_long_wait() {
  if (loop_.now() - started_ < kQuietStart || reported_wait_ == waits_for_) return;
  reported_wait_ = waits_for_;
  base::log(Level::warn, "not-attached", {{"waits_for", waits_for_}});
}

// Never before the partd's first start has made `id` and given out an incarnation.
Status Service::attach() {
  auto identity = source_.identity();
  if (!identity && identity.error().code == Code::not_found) return base::ok();
  if (!identity) return base::fail(std::move(identity).error());
  if (identity->incarnation.value == 0) return base::ok();
  if (!config_.id.name.empty() && config_.id != identity->server)
    return base::fail(Code::identity,
                      config_.data_dir + " belongs to " + identity->server.name + ", not to " + config_.id.name);
  identity_ = std::move(*identity);
  TRY(source_.open_positions());
  TRY_ASSIGN(const auto holds, source_.read_holds());
  std::set<std::string> held;
  std::istringstream lines(holds);
  for (std::string line; std::getline(lines, line);) held.insert(line);
  mover_.set_holds(std::move(held));
  opened_ = true;
  waits_for_ = "the partition server to answer";
  source_.list_marks([this](std::vector<mv::MarkKey> keys) { feed(mv::MarksListed{loop_.now(), std::move(keys)}); });
  tick_.start(kTickEvery);
  view_timer_.start(base::Duration(1), kViewEvery);
  return base::ok();
}

// --- The view ----------------------------------------------------------------------------------------

void Service::refresh_view() {
  if (!opened_) return;
  if (asking_view_ || attaching_) {
    ask_view_again_ = true;
    return;
  }
  if (const auto now = loop_.now(); now < next_view_at_) return view_timer_.start(next_view_at_ - now, kViewEvery);
  asking_view_ = true;
  model::MoverViewRequest request;
  request.format_max = model::kFormatMax;
  for (const auto& [name, file] : maps_) request.have[name] = file.map->txnseq.value;
  request.since = attached_ ? view_serial_ : 0;
  partd_.call(kRpc.mover_view, wire::encode(request), kViewTimeout,
              [this](base::Result<std::string_view> r) { view_answered(r); });
}

void Service::view_answered(base::Result<std::string_view> answer) {
  asking_view_ = false;
  if (answer) {
    view_failures_ = 0;
    auto taken = take_view(*answer);
    if (!taken && taken.error().code == Code::identity) return failed_(taken.error());
    if (!taken) lost(taken.error());
  } else if (answer.error().code != Code::outcome_unknown || ++view_failures_ >= kViewFailuresMax) {
    lost(answer.error());
    if (ready_) view_timer_.start(startup_retry(loop_.now() - started_, kViewEvery), kViewEvery);
  }
  if (std::exchange(ask_view_again_, false)) refresh_view();
}

void Service::lost(const base::Error& error) {
  waits_for_ = "the partition server: " + error.text;
  if (ready_) report_long_wait();
  if (!attached_) return;
  base::log(Level::warn, "partd", {{"error", base::to_string(error)}});
  attached_ = false;
  source_.detach();
  feed(mv::ViewLost{loop_.now(), waits_for_});
}

Status Service::take_view(std::string_view bytes) {
  TRY_ASSIGN(auto reply, wire::decode<model::MoverView>(bytes));
  if (!config_.id.name.empty() && reply.self != config_.id)
    return base::fail(Code::identity,
                      "connected to " + reply.self.name + ", expected " + config_.id.name + "; check --partd and --id");
  mv::View view;
  view.self = reply.self;
  view.number = reply.number;
  view.incarnation = reply.incarnation;
  view.held = std::move(reply.held);
  view.peers = std::move(reply.peers);
  view.delta = reply.delta;
  view.gone = std::move(reply.gone);
  std::map<std::string, wire::MetadataFile> files;
  for (auto& t : reply.tables) {
    auto known = maps_.find(t.name);
    if (t.map.empty()) {
      if (known == maps_.end() || known->second.map->table != t.uuid || known->second.map->txnseq != t.txnseq)
        return maps_.erase(t.name), base::fail(Code::unavailable, "the reply has no partition map for table " + t.name);
      files[t.name] = known->second;
      continue;
    }
    auto map = wire::decode_map_delta(t.map, reply.delta && known != maps_.end() ? &known->second : nullptr);
    if (!map) return base::fail(std::move(map).error().wrap("partition map of table " + t.name));
    files[t.name] = *map;
  }
  cluster_ = reply.cluster;
  view_serial_ = reply.serial;
  maps_ = std::move(files);
  for (const auto& [name, file] : maps_) view.maps[name] = file.map;
  targets_.set(view.peers, cluster_);
  if (attached_ && attached_to_ == view.incarnation) return show(std::move(view)), base::ok();
  // A life of the partd that we have not read yet.
  attached_ = false;
  attaching_ = true;
  feed(mv::ViewLost{loop_.now(), "the partition server restarted"});
  tasks_.run(attach_and_show(std::move(view)), [](const Status&) {});
  return base::ok();
}

io::Task<> Service::attach_and_show(mv::View view) {
  const auto status = co_await source_.attach(view.incarnation, [this] { moved(); });
  attaching_ = false;
  if (!status) {
    auto why = "the partition server's journal: " + status.error().text;
    if (why != waits_for_) base::log(Level::warn, "not-attached", {{"waits_for", why}});
    waits_for_ = std::move(why);
    view_timer_.start(kAttachEvery, kViewEvery);
    co_return status;
  }
  attached_ = true;
  release_at_ = loop_.now() + kReleaseEvery;
  attached_to_ = view.incarnation;
  base::log(Level::notice, "attached", {{"partd", view.self.name}, {"incarnation", to_string(view.incarnation)}});
  show(std::move(view));
  if (std::exchange(ask_view_again_, false)) refresh_view();
  co_return base::ok();
}

void Service::show(mv::View view) {
  waits_for_.clear();
  number_ = view.number;
  const bool same_logs = view.delta && view.gone.empty() &&
                         std::ranges::all_of(view.held, [&](const auto& h) { return held_->contains(h.partition); });
  if (!same_logs) held_ = std::make_shared<const HeldLogs>(held_logs(*held_, view));
  next_view_at_ = loop_.now() + std::min(kViewEvery, kViewPausePerReplica * std::ssize(*held_));
  feed(mv::ViewSeen{loop_.now(), std::move(view)});
  show_live();
  moved();
  if (ready_) std::exchange(ready_, nullptr)();
}

// --- The journal -------------------------------------------------------------------------------------

void Service::moved() {
  if (!attached_) return;
  if (looking_) {
    look_again_ = true;
    return;
  }
  const auto due = looked_at_ + kLookEvery;
  const auto now = loop_.now();
  if (now >= due) return look_at_logs();
  if (!look_timer_.active()) look_timer_.start(due - now);
}

void Service::look_at_logs() {
  if (!attached_ || looking_) return;
  looking_ = true;
  looked_at_ = loop_.now();
  // What was asked to be measured until now is: the lane reads the durable end after this moment.
  const uint64_t measure = measure_;
  source_.logs(held_, std::exchange(to_measure_, {}), [this, measure](Source::Logs logs) {
    looking_ = false;
    if (!attached_) return;
    if (!logs.status) {
      for (const auto& [partition, own] : *held_) to_measure_.insert(partition);
      base::log(Level::warn, "journal", {{"error", base::to_string(logs.status.error())}});
      if (logs.status.error().code != Code::unavailable) attached_to_ = {};  // opened anew with the next view
      return refresh_view();
    }
    show_live();
    feed(mv::LogsSeen{loop_.now(), measure, std::move(logs.logs)});
    if (std::exchange(look_again_, false) || measure != measure_) moved();
  });
}

void Service::show_live() {
  const auto now = loop_.now();
  if (!attached_ || now - live_at_ < kLiveEvery) return;
  live_at_ = now;
  // A new stream has missed the marks that were published before it existed.
  const bool all = now - all_live_at_ >= kViewEvery &&
                   std::exchange(live_streams_, mover_.counters().streams) != mover_.counters().streams;
  if (all) all_live_at_ = now;
  for (const auto& [id, point] : source_.live(all)) feed(mv::LiveSeen{now, id, point});
}

void Service::tick() {
  show_live();
  feed(mv::Tick{loop_.now()});
  if (attached_ && !mover_.paused() && loop_.now() >= release_at_) {
    release_at_ = loop_.now() + kReleaseEvery;
    source_.release_journal(mover_.needed());
  }
  tick_.start(mover_.hurried(loop_.now()) ? kTickHurried : kTickEvery);
}

// --- What people see ---------------------------------------------------------------------------------

std::string Service::trouble() const {
  if (!waits_for_.empty()) return "waiting for " + waits_for_;
  return mover_.paused() ? mover_.paused_why() : std::string();
}

std::string Service::status_line() const {
  if (const auto why = trouble(); !why.empty()) return why;
  const auto& c = mover_.counters();
  return (mover_.all_done() ? "all targets are caught up" : "pushing") + std::string("; ") + std::to_string(c.records) +
         " records, " + std::to_string(c.bytes >> 20) + " MiB sent";
}

}  // namespace cantle::replpush
