#include "cmd/mdserver/daemon.h"

#include <sys/stat.h>
#include <unistd.h>

#include "cmd/mdserver/methods.h"
#include "cmd/mdserver/new_store_check.h"
#include "lib/common/base/log.h"
#include "lib/common/base/version.h"
#include "lib/control/task/served_format.h"
#include "lib/common/model/series.h"
#include "lib/store/disk/lane_monitor.h"
#include "lib/store/index/lmdb/lmdb_index.h"
#include "lib/common/rpc/access/guard.h"

namespace cantle::mdserver {

using base::Code;
using base::Level;

namespace {

constexpr base::Duration kChoresEvery = std::chrono::milliseconds(500);
constexpr base::Duration kFormatRetry = std::chrono::milliseconds(500);
constexpr size_t kInstanceBytes = 16;

std::string host_name() {
  char name[256] = {};
  return gethostname(name, sizeof name - 1) == 0 ? std::string(name) : std::string();
}

}  // namespace

Daemon::Daemon(Config config)
    : config_(std::move(config)),
      layout_(config_.cluster),
      disk_(config_.own.data_dir),
      timers_(loop_),
      reserve_(disk_, "meta/reserve"),
      timer_(loop_, [this] { chores(); }) {}

// What uses the loop goes before it, what is used after its users.
Daemon::~Daemon() {
  timer_.stop();
  registration_.reset();
  monitor_.reset();
  tolerance_.reset();
  joiner_.reset();
  server_.reset();
  service_.reset();
  world_.reset();
  session_.reset();
  files_.reset();
  executor_.reset();
  index_.reset();
  life_.reset();
}

base::Status Daemon::open_disk() {
  if (::mkdir(config_.own.data_dir.c_str(), 0750) != 0 && errno != EEXIST)
    return base::fail(base::errno_error("data directory " + config_.own.data_dir, errno));
  TRY_ASSIGN(const bool has_id, disk_.exists("id"));
  TRY_ASSIGN(const bool has_files, disk_.exists("meta/data.mdb"));
  if (!has_id && has_files)
    return base::fail(Code::identity,
                      config_.own.data_dir +
                          ": found METADATA files but no `id` file; restore it, or give this server a new, "
                          "empty data directory and add it again (zkctl md leave, then join)");
  may_open_store_ = has_files;
  return base::ok();
}

base::Status Daemon::open_identity(const model::ClusterUuid& cluster) {
  TRY_ASSIGN(dir_, store::DataDir::open(disk_, {model::ServerId{config_.own.id}, cluster}));
  cluster_ = cluster;
  TRY(dir_->raise_format(model::kFormatServed));
  TRY(disk_.make_dir("meta"));
  auto instance = disk_.read_whole("meta/instance", 64);
  if (!instance && instance.error().code == Code::not_found) {
    std::string raw;
    for (size_t i = 0; i < kInstanceBytes; i += 8) base::put_u64_be(raw, random_.u64());
    instance = base::to_hex(raw);
    TRY(disk_.write_whole("meta/instance", *instance));
  }
  if (!instance) return base::fail(std::move(instance).error());
  instance_ = *instance;
  return base::ok();
}

base::Status Daemon::run(std::function<base::Status()> reload) {
  TRY(open_disk());
  metrics::Endpoint endpoint(loop_, "mdserver", std::bind_front(&Daemon::collect, this));
  TRY(endpoint.listen(config_.monitoring));
  auto session = coord::open(loop_, {.url = config_.coord,
                                     .session_timeout = std::chrono::milliseconds(config_.session_ms),
                                     .must_exist = true,
                                     .auth = config_.own.coord_auth,
                                     .acl_root = layout_.root()});
  if (!session && session.error().code == Code::not_found) session.error().code = Code::identity;
  TRY_ASSIGN(session_, std::move(session));
  session_->on_event([this](coord::Event event) { on_event(event); });
  const auto healthy = [this, threads = store::LaneMonitor{{store::Lane::apply, "store"}}]() mutable {
    return !executor_ || threads.check(*executor_);
  };
  life_ = std::make_unique<daemon::Supervisor>(
      loop_, daemon::Life{.name = "mdserver " + config_.own.id,
                          .drain =
                              [this](std::function<void()> done) {
                                if (!server_) return done();
                                server_->drain(std::chrono::seconds(config_.own.drain_seconds), done);
                              },
                          .reload = std::move(reload),
                          .status = [this] { return status_line(); },
                          .healthy = healthy,
                          .drain_limit = std::chrono::seconds(config_.own.drain_seconds)});
  const auto known = store::DataDir::read(disk_);
  if (known) cluster_ = known->cluster;
  if (known && may_open_store_ && known->format >= model::kFormatServed) {
    // Later starts know their cluster, and go on though the coordination service is away.
    TRY(begin(known->cluster));
  } else if (!known && known.error().code != Code::not_found) {
    return base::fail(known.error());
  }
  tasks_.run(read_format(), [this](const auto& format) { format ? format_read(*format) : fail(format.error()); });
  timer_.start(kChoresEvery, kChoresEvery);
  return life_->run();
}

// Retries until the cluster has a format that this build serves, and the store may be opened.
io::Task<coord::Format> Daemon::read_format() {
  const coord::ClusterToJoin cluster{config_.cluster, config_.coord, config_.own.data_dir,
                                     cluster_.none() ? std::nullopt : std::optional(cluster_)};
  for (;;) {
    CO_TRY_ASSIGN(auto format, co_await coord::await_served_format(*session_, timers_, cluster, waiting_));
    if (may_open_store_) co_return format;
    const model::ServerId self{config_.own.id};
    const auto allowed = co_await check_new_store(*session_, layout_, self, config_.own.data_dir);
    if (!allowed && allowed.error().code == Code::identity) co_return base::fail(allowed.error());
    may_open_store_ = allowed.has_value();
    co_await io::sleep(timers_, allowed ? base::Duration() : kFormatRetry);
  }
}

void Daemon::format_read(const coord::Format& format) {
  if (!dir_) {
    if (auto begun = begin(format.cluster); !begun) return fail(std::move(begun).error());
  }
  format_checked_ = true;
  world_->format_gate().start([this](const coord::Format& current) {
    if (auto supported = coord::check_can_join(current); !supported) return fail(std::move(supported).error());
    if (auto raised = dir_->raise_format(current.format); !raised)
      base::log(Level::warn, "format-not-recorded", {{"error", to_string(raised.error())}});
  });
  tasks_.run(clone_check_->run(active()),
             [this](const base::Status& alone) { alone ? register_self() : fail(alone.error()); });
}

base::Status Daemon::begin(const model::ClusterUuid& cluster) {
  TRY(open_identity(cluster));
  const auto& id = dir_->identity();
  executor_ =
      std::make_unique<store::ThreadExecutor>([this](store::Executor::Fn fn) { loop_.post(std::move(fn)); },
                                              [this](store::Executor::Fn fn) { loop_.defer(std::move(fn)); }, 1);
  TRY_ASSIGN(index_, store::open_lmdb(disk_.root() + "/meta", {.write = true, .audit = true},
                                      {store::Db::records, store::Db::meta}));
  TRY_ASSIGN(files_, meta::FileStore::open(*index_, executor_.get()));
  files_->on_no_space([this] { return reserve_.release(); });

  rpc::Identity identity;
  identity.cluster = cluster;
  identity.token = config_.token;
  identity.role = "mdserver";
  identity.id = id.server.name;
  clone_check_ = std::make_unique<client::CloneCheck>(loop_, *session_, layout_, identity);
  world_ =
      std::make_unique<World>(loop_, *session_, layout_, *files_, World::Self{id.server, id.incarnation, identity});
  service_ = std::make_unique<meta::Service>(*world_);
  server_ = std::make_unique<rpc::Server>(loop_, identity);
  monitor_ = std::make_unique<metrics::RpcMonitor>(*server_, metrics::slow_log_methods());
  monitor_->set_slow_ms(config_.monitoring.slow_request_ms);
  if (!config_.monitoring.listen.empty()) tolerance_.emplace(loop_, *session_, config_.coord);
  if (config_.map_copies != 0) joiner_.emplace(loop_, *world_, *service_, config_.map_copies);
  serve_methods(*server_, *service_, [this] { return status(); });
  TRY_ASSIGN(listening_, daemon::listen_all(*server_, config_.own, "mdserver", daemon::kPortMdserver));
  base::log(Level::notice, "started",
            {{"id", id.server.name},
             {"incarnation", id.incarnation.value},
             {"tcp", listening_.tcp},
             {"socket", listening_.local},
             {"cluster", to_string(cluster)}});
  world_->node_watch().start();
  service_->start();
  return base::ok();
}

coord::Active Daemon::active() const {
  coord::Active active;
  active.role = coord::Role::mdserver;
  active.tcp = listening_.tcp;
  active.unix_socket = listening_.local;
  active.incarnation = dir_->identity().incarnation;
  active.instance = instance_;
  return active;
}

void Daemon::register_self() {
  coord::NodeVersion version;
  version.software = CANTLE_VERSION;
  version.protocol_min = rpc::kProtocolMin;
  version.protocol_max = rpc::kProtocolMax;
  registration_ =
      std::make_unique<coord::Registration>(*session_, timers_, random_, dir_->identity().incarnation, instance_);
  registration_->keep(layout_.active(dir_->identity().server), active_text(active()));
  registration_->keep(layout_.version(dir_->identity().server), version_text(version));
  registration_->on_displaced([](const std::string& text) { base::log(Level::error, "displaced", {{"text", text}}); });
  registration_->start();
  write_info();
}

void Daemon::set_rack(std::string rack) {
  config_.rack = std::move(rack);
  if (registration_) write_info();
}

// Publishes rack and host in nodes/info, keeping any flags that an operator has set there. Retries until it succeeds.
void Daemon::write_info() {
  const auto path = layout_.info(dir_->identity().server);
  const auto retry_on_error = [this](const auto& result) {
    if (result) return;
    base::log(Level::info, "info-not-written", {{"error", to_string(result.error())}});
    timers_.after(kFormatRetry, lifetime_.guard([this] { write_info(); }));
  };
  session_->get(path, nullptr, [this, path, retry_on_error](const base::Result<coord::Node>& node) {
    if (!node && node.error().code != Code::not_found) return retry_on_error(node);
    coord::NodeInfo info;
    info.role = coord::Role::mdserver;
    if (node) {
      const auto stored = coord::parse_info(node->value);
      if (!stored || stored->role != info.role) return;  // damaged, or another server's: not ours to overwrite
      info = *stored;
    }
    info.rack = config_.rack;
    info.host = host_name();
    const auto text = info_text(info);
    if (!node) return session_->create(path, text, coord::CreateMode::persistent, retry_on_error);
    if (text != node->value) session_->set(path, text, node->stat.version, retry_on_error);
  });
}

void Daemon::on_event(coord::Event event) {
  if (registration_) registration_->on_event(event);
  if (event == coord::Event::expired && world_) world_->node_watch().session_lost();
  if (service_) service_->on_event(event);
}

bool Daemon::ready() const {
  return service_ && format_checked_ && registration_ && registration_->registered() && service_->ready();
}

void Daemon::set_slow_ms(uint32_t ms) {
  config_.monitoring.slow_request_ms = ms;
  if (monitor_) monitor_->set_slow_ms(ms);
}

void Daemon::collect(metrics::Scrape& scrape) {
  scrape.add("cantle_ready", ready());
  scrape.add("cantle_coordination_connected", session_ && session_->connected());
  if (const auto space = disk_.space()) {
    scrape.add("cantle_disk_size_bytes", space->total);
    scrape.add("cantle_disk_free_bytes", space->free);
  }
  if (!monitor_) return;
  monitor_->collect(scrape);
  scrape.add("cantle_index_write_duration_seconds", executor_->task_times(store::Lane::apply));
  collect_tables(scrape, *service_, world_->node_watch().view());
  if (tolerance_) tolerance_->collect(scrape, *service_, world_->node_watch());
  if (config_.own.guard) scrape.add("cantle_roles_checksum", config_.own.guard->checksum_number());
}

void Daemon::chores() {
  if (ready()) life_->ready();
  if (!files_) return;
  // A whole file is the worst that a put can be; what is shared with others takes no room.
  reserve_.want(kReserveFiles * files_->largest_put());
  index_->check_readers();
}

std::string Daemon::status_line() const {
  if (!waiting_.empty()) return waiting_;
  if (!service_) return "waiting for the coordination service at " + config_.coord;
  size_t current = 0, regressed = 0;
  const auto tables = service_->status();
  for (const auto& t : tables) current += t.current ? 1 : 0, regressed += t.regressed ? 1 : 0;
  std::string line = std::to_string(tables.size()) + " tables, " + std::to_string(current) + " current";
  if (regressed != 0) line += ", " + std::to_string(regressed) + " REGRESSED";
  if (!session_->connected()) line += ", coordination service unreachable";
  return line;
}

model::MdStatusReply Daemon::status() const {
  model::MdStatusReply s;
  s.server = dir_->identity().server;
  s.role = "mdserver";
  s.cluster = config_.cluster;
  s.cluster_uuid = cluster_;
  s.incarnation = dir_->identity().incarnation;
  s.version = CANTLE_VERSION;
  s.coord_connected = session_->connected();
  s.reserve = reserve_.held();
  s.tables = service_->status();
  return s;
}

void Daemon::fail(base::Error error) { life_->fail(std::move(error)); }

}  // namespace cantle::mdserver
