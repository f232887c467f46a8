#include "lib/common/coord/audited_session.h"

#include "lib/common/base/lifetime.h"
#include "lib/common/io/loop.h"

namespace cantle::coord {
namespace {

class AuditedSession final : public Session {
 public:
  AuditedSession(io::Loop& loop, std::unique_ptr<Session> inner, const Options& options)
      : loop_(loop), inner_(std::move(inner)), audit_(options.audit) {}

  void create(std::string path, std::string value, CreateMode mode, Done<std::string> done) override {
    if (record({OpCreate{path, value, mode}}, done)) inner_->create(path, value, mode, done);
  }
  void set(std::string path, std::string value, int32_t version, Done<Stat> done) override {
    if (record({OpSet{path, value, version}}, done)) inner_->set(path, value, version, done);
  }
  void remove(std::string path, int32_t version, Done<base::Nothing> done) override {
    if (record({OpRemove{path, version}}, done)) inner_->remove(path, version, done);
  }
  void multi(std::vector<Op> ops, Done<std::vector<OpResult>> done) override {
    if (record(ops, done)) inner_->multi(std::move(ops), done);
  }

  void get(std::string path, Watch watch, Done<Node> done) override { inner_->get(path, watch, done); }
  void exists(std::string path, Watch watch, Done<Stat> done) override { inner_->exists(path, watch, done); }
  void children(std::string path, Watch watch, Done<Children> done) override { inner_->children(path, watch, done); }
  void sync(std::string path, Done<base::Nothing> done) override { inner_->sync(path, done); }
  void on_event(std::function<void(Event)> handler) override { inner_->on_event(std::move(handler)); }
  bool connected() const override { return inner_->connected(); }
  uint64_t session_id() const override { return inner_->session_id(); }
  base::Instant last_confirmed() const override { return inner_->last_confirmed(); }
  base::Duration timeout() const override { return inner_->timeout(); }
  size_t watch_count() const override { return inner_->watch_count(); }
  size_t ephemeral_bytes(const std::string& path) const override { return inner_->ephemeral_bytes(path); }

 private:
  // Makes `done` also record the outcome. False: the change must not be sent, and `done` gets the error.
  template <class T>
  bool record(const std::vector<Op>& ops, Done<T>& done) {
    const auto outcome = audit_(ops);
    if (!outcome) {
      loop_.defer(lifetime_.guard([done, error = outcome.error()] { done(base::fail(error)); }));
      return false;
    }
    done = [report = *outcome, then = done](base::Result<T> result) {
      report(result ? base::ok() : base::fail(result.error()));
      then(std::move(result));
    };
    return true;
  }

  io::Loop& loop_;
  std::unique_ptr<Session> inner_;
  decltype(Options::audit) audit_;
  base::Lifetime lifetime_;
};

}  // namespace

std::unique_ptr<Session> with_audit(io::Loop& loop, std::unique_ptr<Session> session, const Options& options) {
  if (!options.audit) return session;
  return std::make_unique<AuditedSession>(loop, std::move(session), options);
}

}  // namespace cantle::coord
