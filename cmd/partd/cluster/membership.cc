#include "cmd/partd/cluster/membership.h"

#include <algorithm>

#include "lib/common/base/log.h"
#include "lib/common/base/version.h"
#include "lib/control/task/task_session.h"

namespace cantle::partd {

using base::Code;
using base::Level;

namespace {

constexpr base::Duration kReplpushAttachWait = std::chrono::seconds(3);
constexpr base::Duration kMapTimeout = std::chrono::seconds(5);

bool holds(const std::vector<model::Assignment>& assignments, const model::ServerId& server) {
  return std::any_of(assignments.begin(), assignments.end(), [&](const auto& a) { return a.server == server; });
}
bool holds(const model::Partition& p, const model::ServerId& server) {
  return holds(p.assignments, server) ||
         (p.split && (holds(p.split->low.assignments, server) || holds(p.split->high.assignments, server)));
}

}  // namespace

void Membership::enroll(std::function<void(const Enrollment::Answer&)> done,
                        decltype(EnrollSpec::before_write) before_write) {
  EnrollSpec spec;
  spec.server = self_;
  spec.instance = storage_.state().instance;
  spec.rack = config_.rack;
  spec.host = host_.name();
  spec.weight = config_.weight;
  spec.first_start = storage_.identity().number.value == 0;
  spec.before_write = std::move(before_write);
  spec.may_take_name = [this](std::function<void(base::Status)> answer) {
    tasks_.run(check_name(), std::move(answer));
  };
  enrollment_ = std::make_unique<Enrollment>(host_.loop(), session_, layout_, spec,
                                             [this, done = std::move(done)](base::Result<Enrollment::Answer> answer) {
                                               if (!answer) return run_.fail(answer.error());
                                               done(*answer);
                                             });
  enrollment_->begin();
}

// A new data directory under a known name: if METADATA gives that name anything to hold, it is lost here, and this
// server must not even register (S6).
io::Task<> Membership::check_name() {
  CO_TRY_ASSIGN(auto tables, co_await coord::TaskSession(session_).children(layout_.distributions()));
  std::ranges::reverse(tables.names);
  for (const auto& name : tables.names) {
    const auto d = coord::parse_distribution(name);
    if (!d) continue;
    const auto map = co_await io::await_result<client::MdClient::MapPtr>(
        [&](auto done) { md_.get(d->table, {}, kMapTimeout, done); });
    if (!map && map.error().code != Code::no_such_table) co_return base::fail(map.error());
    if (!map || (*map)->dropped) continue;
    for (const auto& p : (*map)->partitions)
      if (holds(p, self_))
        co_return base::fail(Code::identity,
                             "the partition map of table " + d->table + " says that server " + self_.name +
                                 " holds partition " + to_string(p.id) +
                                 ", but this data directory is new. Restore the old directory or, if it "
                                 "is lost, run zkctl node replace " +
                                 self_.name + " NEW");
  }
  co_return base::ok();
}

void Membership::register_active() {
  if (registration_) return;
  registration_ = std::make_unique<coord::Registration>(session_, timers_, host_.random(),
                                                        storage_.identity().incarnation, storage_.state().instance);
  registration_->on_displaced([](const std::string& text) { base::log(Level::error, "displaced", {{"by", text}}); });
  publish_version(replpush_format_);
  timers_.after(kReplpushAttachWait, lifetime_.guard([this] {
    if (replpush_format_ == 0U) publish_version(std::nullopt);
  }));
  update_active();
  registration_->start();
}

void Membership::publish_version(std::optional<uint32_t> replpush_format) {
  replpush_format_ = replpush_format;
  if (!registration_) return;
  registration_->keep(layout_.version(self_),
                      coord::version_text({.software = CANTLE_VERSION, .replpush_format_max = replpush_format}));
}

coord::Active Membership::active() const {
  coord::Active active;
  active.readonly = storage_.read_only() || run_.draining();
  active.role = coord::Role::partd;
  active.tcp = listening_.tcp;
  active.unix_socket = listening_.local;
  active.incarnation = storage_.identity().incarnation;
  active.instance = storage_.state().instance;
  active.verdict = run_.verdict();
  return active;
}

void Membership::update_active() {
  if (registration_) registration_->keep(layout_.active(self_), coord::active_text(active()));
}

void Membership::coord_event(coord::Event event) {
  if (registration_) registration_->on_event(event);
}

void Membership::withdraw() {
  if (registration_) registration_->withdraw([] {});
}

}  // namespace cantle::partd
