#include "cmd/respgate/server/connection.h"

#include "cmd/respgate/commands/arguments.h"

namespace cantle::respgate {

namespace {

constexpr size_t kBatchBytes = size_t{1} << 20;  // a batch takes no further request once it has this much
constexpr size_t kIdleBufferBytes = 1024;
// Closing a connection that holds less would free little and could interrupt an ordinary write.
constexpr size_t kCountedBytesMin = size_t{16} << 10;
constexpr int kBatchesPerTurn = 8;
// For a client that is refused but sends nothing, or does not read its last replies.
constexpr base::Duration kUnwelcomeTimeout = std::chrono::seconds(60);

// A web page can send an HTTP request whose body would be read as inline commands.
bool is_http(const Args& args) { return is_word(args[0], "post") || is_word(args[0], "host:"); }

// Scripts can return any text, so only known codes become labels.
std::string_view error_label(const Reply& reply) {
  if (reply.kind != Reply::Kind::error) return {};
  for (const std::string_view code :
       {"WRONGTYPE", "NOSCRIPT", "EXECABORT", "NOAUTH", "WRONGPASS", "NOPERM", "TRYAGAIN", "OUTCOMEUNKNOWN"})
    if (reply.text.starts_with(code)) return code;
  return "ERR";
}

}  // namespace

Connection::Connection(GatewayState& gateway, io::BufferBudget& budget, std::unique_ptr<io::Conn> conn,
                       std::function<void()> closed, bool refused)
    : budget_(budget),
      conn_(std::move(conn)),
      closed_(std::move(closed)),
      caller_{gateway, ++gateway.connections_total, conn_->peer()},
      active_(gateway.loop.now()),
      refused_(refused) {
  ++gateway.connections;
  conn_->allow_slow_reader();
  conn_->start(*this);
}

void Connection::on_bytes(io::Conn&, std::string_view bytes) {
  if (caller_.quit) return;
  active_ = caller_.gateway.loop.now();
  parser_.feed(bytes);
  process();
}

void Connection::on_eof(io::Conn&) {
  eof_ = true;
  process();
}

void Connection::process() {
  if (!conn_ || processing_) return;
  const auto self = shared_from_this();
  processing_ = true;
  int batches = 0;
  for (; batches < kBatchesPerTurn && !busy_ && !congested() && has_work(); ++batches) {
    if (batch_.empty()) fill_batch();
    if (!batch_.empty()) run_batch();
  }
  processing_ = false;

  if (batches == kBatchesPerTurn)
    caller_.gateway.loop.next_turn([weak = weak_from_this()] {
      if (const auto connection = weak.lock()) connection->process();
    });
  else if (!busy_ && batch_.empty() && !conn_->finishing() && (caller_.quit || (eof_ && !congested())))
    conn_->finish();
  // While it is not congested, a client gains nothing by sending far ahead.
  const bool waiting = busy_ || batches == kBatchesPerTurn;
  const bool full =
      waiting && parser_.buffered() > (conn_->unsent() < io::kOutputHigh ? kBatchBytes : kRequestBytesMax);
  if (full != conn_->paused()) full ? conn_->pause() : conn_->resume();
  count_buffered();
  if (budget_.used > budget_.limit) budget_.exceeded();
}

bool Connection::congested() {
  if (conn_->unsent() < io::kOutputHigh || (parser_.buffered() >= kRequestBytesMax && budget_.used <= budget_.limit))
    return false;
  conn_->request_drained();
  return true;
}

bool Connection::has_work() { return !batch_.empty() || (!caller_.quit && (read_request() || !batch_.empty())); }

// A protocol error becomes the last reply.
bool Connection::read_request() {
  if (request_) return true;
  auto next = refused_ && parser_.buffered() > 0 ? refuse("max number of clients reached") : parser_.next();
  if (next && *next && is_http(**next)) next = refuse("Protocol error: this is a Redis server, not an HTTP server");
  if (next) {
    request_ = std::move(*next);
  } else {
    if (batch_.empty()) batch_start_ = caller_.gateway.loop.now();
    batch_.push_back({.reply = Reply::error(next.error().text), .finished = true});
    caller_.quit = true;
  }
  return request_.has_value();
}

void Connection::fill_batch() {
  batch_start_ = caller_.gateway.loop.now();
  if (caller_.table) batch_table_.emplace(*caller_.table);
  while (batch_.size() < kUnitsPerTransaction && batch_bytes_ < kBatchBytes && !caller_.quit && read_request()) {
    const auto* command = find_command(request_->front());
    const bool admitted = caller_.table || (command != nullptr && command->has(Command::no_auth));
    if (!admitted || runs_async(caller_, command, *request_)) {
      if (batch_.empty()) return start_async(admitted ? command : nullptr);
      break;
    }
    const auto& unit = batch_.emplace_back(admit(caller_, command, *std::exchange(request_, std::nullopt)));
    batch_bytes_ += unit.reply.bytes();
    for (const auto& step : unit.steps) batch_bytes_ += size_of(step.args);
  }
}

void Connection::run_batch() {
  std::vector<Unit*> units;
  for (auto& unit : batch_)
    if (!unit.finished && units.size() < window_) units.push_back(&unit);
  if (units.empty() || !batch_table_) return send_replies();
  busy_ = true;
  caller_.gateway.executor.submit(*batch_table_, std::move(units),
                                  [self = shared_from_this()] { self->send_replies(); });
}

// Without a command, tries to authenticate with no token, and leaves the request waiting if that succeeds.
void Connection::start_async(const Command* command) {
  busy_ = true;
  const std::shared_ptr<Caller> caller(shared_from_this(), &caller_);
  const Respond done = [this, caller, command](Outcome outcome) {
    if (command != nullptr || !outcome) {
      if (request_ && is_word(request_->front(), "select") && !select_database(*request_))
        caller_.select_refused = true;
      request_.reset();
      batch_.push_back({.resp3 = caller_.resp3, .reply = reply_of(std::move(outcome)), .finished = true});
      if (command != nullptr) batch_.back().name = command->name;
      // Otherwise a pipelined transaction could lose its MULTI or WATCH and run without it.
      if (command == nullptr && !batch_.back().reply.text.starts_with("NOAUTH")) caller_.quit = true;
    }
    send_replies();
  };
  if (command == nullptr) return authenticate(caller, "", done);
  const auto args = *std::exchange(request_, std::nullopt);
  std::get<AsyncHandler>(command->handler)(caller, args, done);
}

void Connection::send_replies() {
  auto& gateway = caller_.gateway;
  active_ = gateway.loop.now();
  auto unit = batch_.begin();
  for (; unit != batch_.end() && unit->finished; ++unit, ++gateway.commands_total) {
    if (gateway.options.observe) gateway.options.observe(unit->name, error_label(unit->reply), active_ - batch_start_);
    if (conn_) encode_reply(unit->reply, unit->resp3, conn_->output());
  }
  if (conn_) conn_->wrote();
  if (unit == batch_.end()) {
    batch_ = std::vector<Unit>();  // an idle connection keeps no memory
    batch_table_.reset();
    batch_bytes_ = 0;
    window_ = kUnitsPerTransaction;
  } else if (unit != batch_.begin()) {
    window_ = 2 * static_cast<size_t>(unit - batch_.begin());
    batch_.erase(batch_.begin(), unit);
  }
  busy_ = false;
  process();
}

size_t Connection::count_buffered() {
  const size_t queued = caller_.multi ? caller_.multi->bytes : 0;
  const size_t bytes = conn_ ? conn_->unsent() + parser_.buffered() + batch_bytes_ + queued : 0;
  budget_.recount(buffered_, bytes < kCountedBytesMin ? 0 : bytes);
  return buffered_;
}

void Connection::check_deadlines() {
  if (!conn_ || busy_) return;
  const auto idle = caller_.gateway.loop.now() - active_;
  if (idle > std::chrono::seconds(1) && conn_->held() > kIdleBufferBytes) conn_->trim();
  const auto limit = caller_.quit || refused_ ? kUnwelcomeTimeout : caller_.gateway.options.idle_timeout;
  if (limit.count() > 0 && idle > limit) close();
}

void Connection::drain() {
  caller_.quit = true;
  process();
}

void Connection::close() {
  if (!conn_) return;
  conn_.reset();
  parser_ = {};
  count_buffered();
  --caller_.gateway.connections;
  std::exchange(closed_, nullptr)();
}

}  // namespace cantle::respgate
