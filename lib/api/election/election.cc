// Election and Term: the blocking form of election/requests.h. The application's code runs on its own thread.

#include "lib/api/cantle/election.h"

#include <thread>

#include "lib/api/client_impl.h"
#include "lib/api/election/requests.h"

namespace cantle {
inline namespace v0 {
namespace {

constexpr Duration kStopPoll{50};
constexpr Duration kObserveWait = std::chrono::minutes(1);

bool stopped(const Election::Stop& stop) { return stop && stop(); }

// As IoThread::request() and a wait for its result. Unset: `stop` returned true first.
template <class T, class... Args>
std::optional<Result<T>> request_until(api::IoThread& thread, const Election::Stop& stop, Args... args) {
  // An empty wait fails on the client's own thread, which must not block.
  if (const auto allowed = thread.wait<bool>([](const auto& done) { done(true); }); !allowed) return allowed.error();
  const auto promise = std::make_shared<std::promise<Result<T>>>();
  auto future = promise->get_future();
  thread.request_unlimited<T>([promise](Result<T> result) { promise->set_value(std::move(result)); },
                              std::move(args)...);
  while (future.wait_for(kStopPoll) != std::future_status::ready)
    if (stopped(stop)) return std::nullopt;
  return future.get();
}

// One campaign and the term that it wins. Destroying it withdraws or resigns in the background.
class Candidacy {
 public:
  Candidacy(api::IoThread& thread, uint64_t id) : thread_(thread), id_(id) {}
  Candidacy(const Candidacy&) = delete;
  Candidacy& operator=(const Candidacy&) = delete;
  ~Candidacy() {
    *withdrawn_ = true;
    thread_.post([id = id_](api::Session& session) { session.locks().drop(id); });
  }

  std::optional<Result<api::Grant>> campaign(const std::string& table, const Key& key, const ElectionOptions& options,
                                             const Election::Stop& stop) {
    return request_until<api::Grant>(thread_, stop, api::campaign, withdrawn_, id_, table, key,
                                     LockOptions{.ttl = options.ttl, .owner = options.value});
  }

  Status resign() {
    return thread_.wait<std::monostate>(
        [this](const auto& done) { thread_.request_unlimited<std::monostate>(done, &api::Session::unlock, id_); });
  }

 private:
  api::IoThread& thread_;
  const uint64_t id_;
  const std::shared_ptr<std::atomic<bool>> withdrawn_ = std::make_shared<std::atomic<bool>>(false);
};

Status call_lead(const std::function<Status(Term&)>& lead, Term& term, std::exception_ptr& thrown) {
  try {
    return lead(term);
  } catch (const Exception& error) {
    thrown = std::current_exception();
    return Error{error.code(), error.what()};
  }
}

}  // namespace

struct Term::Impl {
  Client& client;
  const api::IoThread& thread;
  const Election::Stop& stop;
  const api::Grant grant;
  const TxnOp check;
  std::atomic<bool> check_failed = false;
};

const Version& Term::token() const { return impl_.grant.token; }

bool Term::held() const {
  return !stopped(impl_.stop) && !impl_.check_failed && !impl_.thread.inherited() &&
         base::SystemClock().now() < impl_.grant.held_until->load();
}

TxnOp Term::check() const { return impl_.check; }

Status Term::transact(const std::function<Status(Transaction&)>& body, const TxnOptions& options) {
  bool body_failed = false;  // its error may be about a check of another transaction
  auto status = impl_.client.transact(
      [&](Transaction& txn) {
        txn.check(impl_.check);
        auto result = body(txn);
        body_failed = !result;
        return result;
      },
      options);
  if (status || body_failed || status.error().check != size_t{0}) return status;
  impl_.check_failed = true;
  auto error = status.error();
  error.message = "the term has ended: " + error.message;
  return error;
}

Election::Election(Client& client, std::string table, Key key, ElectionOptions options)
    : client_(client), table_(std::move(table)), key_(std::move(key)), options_(std::move(options)) {}

Status Election::run(const std::function<Status(Term&)>& lead, const Election::Stop& stop) const {
  auto& thread = *client_.impl_->thread;
  while (!stopped(stop)) {
    Candidacy candidacy(thread, ++client_.impl_->last_lock);
    const auto elected = candidacy.campaign(table_, key_, options_, stop);
    if (!elected || stopped(stop)) break;
    if (!*elected) return elected->error();
    const auto& grant = elected->value();
    Term::Impl state{client_, thread, stop, grant, TxnOp::check(table_, key_, Expect::value(grant.value))};
    Term term(state);
    std::exception_ptr thrown;
    auto outcome = call_lead(lead, term, thrown);
    const bool held = term.held();
    const auto resigned = candidacy.resign();
    if (outcome && held) break;
    if (outcome) continue;
    const auto code = outcome.error().code;
    const bool lost = !resigned && (!held || resigned.error().code == ErrorCode::condition_failed);
    if (!api::is_outage(code) && !(lost && code == ErrorCode::condition_failed)) {
      if (thrown) std::rethrow_exception(thrown);
      return outcome;
    }
    std::this_thread::sleep_for(api::kElectionRetryPause);
  }
  return std::monostate();
}

Result<std::optional<Leader>> Election::leader() const {
  auto& thread = *client_.impl_->thread;
  return thread.wait<std::optional<Leader>>([&](const auto& done) {
    thread.request<std::optional<Leader>>(done, api::next_leader, table_, key_, Version(), Duration::zero());
  });
}

Status Election::observe(const std::function<void(const Leader&)>& on_leader, const Election::Stop& stop) const {
  for (Version known; !stopped(stop);) {
    const auto next = request_until<std::optional<Leader>>(*client_.impl_->thread, stop, api::next_leader, table_, key_,
                                                           known, kObserveWait);
    if (next && !*next) return next->error();
    if (!next || !next->value()) continue;
    known = next->value()->token;
    on_leader(*next->value());
  }
  return std::monostate();
}

}  // namespace v0
}  // namespace cantle
