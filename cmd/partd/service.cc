#include "cmd/partd/service.h"

#include <algorithm>
#include <utility>

#include "cmd/partd/health/published_versions.h"
#include "cmd/partd/serving.h"
#include "cmd/partd/stale/directory_guard.h"
#include "lib/control/task/served_format.h"
#include "lib/store/host/system_host.h"
#include "lib/common/model/messages/method.h"

namespace cantle::partd {

using base::Code;

namespace {

constexpr std::string_view kRole = "partd";

rpc::Identity identity_of(const Config& config) {
  rpc::Identity identity;
  identity.role = kRole;
  identity.id = config.own.id;
  identity.token = config.token;
  return identity;
}

// 0: half of the available memory.
uint64_t preload_bytes(const Config& config) {
  return config.cache_mib != 0 ? uint64_t{config.cache_mib} << 20 : config.memory.budget / 2;
}

}  // namespace

rpc::ServerLimits Service::server_limits() const {
  rpc::ServerLimits limits;
  limits.waiting = 65536;  // more than the queues for locks, maps and leaders hold
  limits.input_total = std::min(limits.input_total, config_.memory.partial_frames);
  limits.output_total = config_.memory.replies;
  limits.connection_memory = config_.memory.connections;
  return limits;
}

Service::Service(io::Loop& loop, Config config)
    : own_host_(std::make_unique<host::SystemHost>(loop, config.own.data_dir, config.index_dir,
                                                   uint64_t{config.index_map_mib} << 20, preload_bytes(config))),
      host_(*own_host_),
      config_(std::move(config)) {}

Service::Service(host::Host& host, Config config) : host_(host), config_(std::move(config)) {}

Service::~Service() = default;

base::Status Service::open() {
  auto known = store::DataDir::read(host_.disk());
  if (!known && known.error().code != Code::not_found) return base::fail(std::move(known).error());
  // At the first start the cluster's uuid is not known yet: the coordination service tells it.
  if (known) TRY(storage_.open_dir(known->cluster));
  coord::Options options;
  options.url = config_.coord;
  options.session_timeout = std::chrono::milliseconds(config_.session_ms);
  options.must_exist = true;
  options.auth = config_.own.coord_auth;
  options.acl_root = layout_.root();
  auto session = host_.open_coord(options);
  if (!session && session.error().code == Code::not_found) session.error().code = Code::identity;
  TRY_ASSIGN(session_, std::move(session));
  return base::ok();
}

void Service::start(std::function<void()> on_ready, std::function<void(base::Error)> on_fail) {
  on_ready_ = std::move(on_ready);
  run_.on_fail(std::move(on_fail));
  // Callers would take "unknown method" for a permanent error.
  for (const auto& method : model::all_methods())
    if (method.served_by(model::kOnPartd) && !method.served_by(model::kAtStartup) && !method.traits().notification)
      server_.handle(method, [](const rpc::Call&, const rpc::Responder& responder) {
        responder.fail({Code::unavailable, "starting"});
      });
  session_->on_event([this](coord::Event event) { on_coord(event); });
  if (session_->connected()) on_coord(coord::Event::connected);
  tick_timer_.start(push::kTickIdle);
}

void Service::on_coord(coord::Event event) {
  if (run_.failed()) return;
  if (guard_ && event == coord::Event::connected) guard_->check();
  if (membership_) membership_->coord_event(event);
  if (serving_) return serving_->coord_event(event);
  if (event == coord::Event::connected) check_cluster();
}

void Service::check_cluster() {
  if (std::exchange(checking_cluster_, true)) return;
  const coord::ClusterToJoin cluster{config_.cluster, config_.coord, config_.own.data_dir,
                                     storage_.has_dir() ? std::optional(storage_.identity().cluster) : std::nullopt};
  tasks_.run(
      coord::await_served_format(*session_, timers_, cluster, waiting_),
      [this](const base::Result<coord::Format>& format) {
        const auto opened = format ? storage_.open_in(format->cluster, format->format) : base::fail(format.error());
        opened ? cluster_known(format->cluster) : run_.fail(opened.error());
      });
}

void Service::cluster_known(const model::ClusterUuid& cluster) {
  auto identity = identity_of(config_);
  identity.cluster = cluster;
  server_.set_identity(identity);
  rpc::PeerOptions options;
  options.identity = identity;
  Peers::Events events;
  events.link_changed = [this](const model::ServerId& server, bool up) {
    if (serving_) serving_->link_changed(server, up);
  };
  events.live_read = [this](const Peers::Live& live) {
    if (serving_) serving_->live_read(live);
  };
  peers_ = std::make_unique<Peers>(loop_, *session_, layout_, options, std::move(events));
  // Before the arrival: a server that cannot be reached must not become a member. Until it is open, it answers
  // "starting".
  const auto listening = daemon::listen_all(server_, config_.own, std::string(kRole), daemon::kPortPartd);
  if (!listening) return run_.fail(listening.error());
  membership_ =
      std::make_unique<Membership>(host_, config_, run_, storage_, *session_, layout_, peers_->md(), *listening);
  guard_ = std::make_unique<DirectoryGuard>(host_, config_, run_, storage_, *session_, layout_, *peers_,
                                            [this] { return serving_ ? machine()->newest_version().ms() : 0; });
  // A directory that has run before is checked before it changes nodes/info. A new one has no number until then.
  const auto done = std::bind_front(&Service::enrolled, this);
  if (!storage_.has_engine()) return membership_->enroll(done);
  membership_->enroll(done, std::bind_front(&Service::claim_directory, this));
}

void Service::claim_directory(model::ServerNumber number, std::function<void()> done) {
  if (auto set = storage_.set_number(number); !set) return run_.fail(set.error());
  guard_->claim(membership_->active(), std::move(done));
}

void Service::enrolled(const Enrollment::Answer& answer) {
  const auto start = [this, known_name = answer.known_name && storage_.first_start()](base::WallMs version_ms) {
    run_.health().saw_published_version(loop_.refresh_now(), version_ms);
    if (!run_.failed() && !run_.draining()) serve(known_name);
  };
  claim_directory(answer.number, [this, start] { read_published_version(*session_, layout_, start); });
}

void Service::serve(bool known_name) {
  serving_ = std::make_unique<Serving>(host_, config_, run_, storage_, *session_, layout_, server_, *peers_,
                                       *membership_, Serving::Start{known_name, on_ready_});
  serving_->start();
}

base::Status Service::set_placement(const std::string& rack, uint32_t weight) {
  if (rack == config_.rack && weight == config_.weight) return base::ok();
  if (!serving_)
    return base::fail(Code::unavailable, "cannot change rack or weight during startup; reload again later");
  config_.rack = rack;
  config_.weight = weight;
  membership_->enroll([](const Enrollment::Answer&) {});
  return base::ok();
}

void Service::read_only_changed(const std::string& reason) {
  if (!serving_) return;
  serving_->push_host().input(push::StoreState{reason, false});
  membership_->update_active();
}

void Service::tick() {
  const auto at = loop_.now();
  // Deadlines are kept to 10 ms while somebody waits; an idle server sleeps.
  tick_timer_.start(unanswered() == 0 ? push::kTickIdle : push::kTickBusy);
  if (engine() && at >= store_tick_at_) {
    store_tick_at_ = at + config_.timing.store_tick;
    engine()->tick();
  }
  if (serving_ && !run_.failed()) serving_->tick();
}

void Service::drain(std::function<void()> done) {
  run_.set_draining(true);
  if (!serving_ || run_.failed()) return done();
  serving_->drain([this, done = std::move(done)] { guard_->close(done); });
}

std::string Service::status_line() const {
  if (!waiting_.empty()) return waiting_;
  if (!engine()) return "waiting for the coordination service";
  if (guard_ && !guard_->waiting().empty()) return "stale data directory: " + guard_->waiting();
  if (!serving_) return "store open, waiting for the coordination service";
  return serving_->status_line();
}

bool Service::healthy() const { return !run_.failed(); }
proto::PushServer* Service::machine() const { return serving_ ? &serving_->machine() : nullptr; }
Quorum* Service::quorum() const { return serving_ ? &serving_->quorum() : nullptr; }
size_t Service::unanswered() const { return serving_ ? serving_->push_host().unanswered() : 0; }

}  // namespace cantle::partd
