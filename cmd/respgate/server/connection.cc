#include "cmd/respgate/server/connection.h"

namespace cantle::respgate {

namespace {

constexpr size_t kIdleBufferBytes = 1024;
// Closing a connection that holds less would free little and could interrupt an ordinary write.
constexpr size_t kCountedBytesMin = size_t{16} << 10;
constexpr size_t kSubscriberBacklogMax = size_t{32} << 20;
constexpr int kBatchesPerTurn = 8;
// For a client that is refused but sends nothing, or does not read its last replies.
constexpr base::Duration kUnwelcomeTimeout = std::chrono::seconds(60);
constexpr base::Duration kStallTime = 2 * io::Sender::kSilence;
constexpr size_t kReplyPieceBytes = size_t{256} << 10;

// The budget counts only unsent bytes. One large buffer would also hold its spare capacity and the bytes already sent.
void send_in_pieces(io::Conn& conn) {
  if (conn.output().size() <= kReplyPieceBytes || conn.finishing()) return conn.wrote();
  const auto bytes = std::exchange(conn.output(), {});
  for (size_t at = 0; at < bytes.size(); at += kReplyPieceBytes)
    conn.write_shared(std::make_shared<const std::string>(bytes, at, kReplyPieceBytes));
}

}  // namespace

Connection::Connection(GatewayState& state, io::BufferBudget& budget, std::unique_ptr<io::Conn> conn,
                       std::function<void()> closed, bool refused)
    : gateway_(state),
      budget_(budget),
      conn_(std::move(conn)),
      closed_(std::move(closed)),
      pipeline_(std::make_shared<Pipeline>(state, *this, conn_->peer())),
      caller_(pipeline_->caller()),
      refused_(refused) {
  state.clients.emplace(caller_.id, &caller_);
  ++(refused ? state.statistics.rejected_connections : state.statistics.connections);
  conn_->allow_slow_reader();
  conn_->start(*this);
}

void Connection::on_bytes(io::Conn&, std::string_view bytes) {
  if (caller_.quit) return;
  caller_.active = gateway_.loop.now();
  caller_.sender.sent(caller_.active);
  gateway_.statistics.bytes_in += bytes.size();
  refused_ ? pipeline_->end_with("ERR max number of clients reached") : pipeline_->feed(bytes);
  process();
}

void Connection::on_eof(io::Conn&) {
  const auto self = shared_from_this();
  eof_ = true;
  pipeline_->end_input();
  process();
}

void Connection::process() {
  if (processing_) return;
  const auto self = shared_from_this();
  processing_ = true;
  int batches = 0;
  while (conn_ && batches < kBatchesPerTurn && !congested() && pipeline_->advance()) ++batches;
  processing_ = false;
  if (!conn_) return release_when_done();

  if (batches == kBatchesPerTurn)
    gateway_.loop.next_turn([weak = weak_from_this()] {
      if (const auto connection = weak.lock()) connection->process();
    });
  else if (pipeline_->idle() && held_.empty() && !conn_->finishing() && (caller_.quit || (eof_ && !congested())))
    conn_->finish();
  // While it is not congested, a client gains nothing by sending far ahead. A blocked client is always read, because
  // its disconnection must be noticed.
  const bool waiting = !pipeline_->blocked() && (pipeline_->busy() || batches == kBatchesPerTurn);
  batches_ += batches;
  const bool reads_far =
      conn_->unsent() >= io::kOutputHigh || (stalled_batch_ == batches_ && budget_.used <= budget_.limit / 4);
  const bool full = waiting && input_bytes() > (reads_far ? kRequestBytesMax : kBatchBytes);
  if (full && !reads_far && (batches > 0 || !conn_->paused())) watch_for_stall();
  if (!full && conn_->paused()) caller_.sender.sent(gateway_.loop.now());
  if (full != conn_->paused()) full ? conn_->pause() : conn_->resume();
  check_budget();
}

// A client that times out during a stall closes its connection, which shows only after all its input has been read.
void Connection::watch_for_stall() {
  if (!caller_.table) return;
  caller_.table->client().after(kStallTime, [weak = weak_from_this(), batch = batches_] {
    const auto connection = weak.lock();
    if (!connection || !connection->conn_ || connection->batches_ != batch || connection->stalled_batch_ == batch)
      return;
    connection->stalled_batch_ = batch;
    connection->process();
  });
}

bool Connection::congested() {
  if (held_bytes_ >= io::kOutputHigh) return true;
  if (conn_->unsent() < io::kOutputHigh || (input_bytes() >= kRequestBytesMax && budget_.used <= budget_.limit))
    return false;
  conn_->request_drained();
  return true;
}

void Connection::send(const Reply& reply, bool resp3) {
  if (!conn_) return;
  auto& output = held_.empty() ? conn_->output() : held_.back();
  const size_t before = output.size();
  encode_reply(reply, resp3, output);
  gateway_.statistics.bytes_out += output.size() - before;
  held_.empty() ? send_in_pieces(*conn_) : void(held_bytes_ += output.size() - before);
}

void Connection::await_announcement() {
  auto& membership = gateway_.membership;
  if (!conn_ || awaited_round_ == membership.next_round()) return;
  const auto release = [weak = weak_from_this()] {
    if (const auto connection = weak.lock()) connection->release_output();
  };
  if (!membership.await_announcement(release)) return;
  awaited_round_ = membership.next_round();
  held_.emplace_back();
}

void Connection::release_output() {
  if (!conn_) return;
  held_bytes_ -= held_.front().size();
  conn_->write(held_.front());
  held_.pop_front();
  send_in_pieces(*conn_);
  process();
}

void Connection::push(const Reply& message) {
  if (!conn_ || conn_->finishing()) return;
  // One message to many subscribers can overshoot the budget before the set closes anything.
  const size_t limit = budget_.used > 2 * budget_.limit ? kCountedBytesMin : kSubscriberBacklogMax;
  if (output_bytes() + message.bytes() > limit) {
    ++gateway_.broker.counts.dropped_subscribers;
    base::log(base::Level::warn, "slow_subscriber_closed", {{"peer", caller_.peer}, {"unsent_bytes", conn_->unsent()}});
    return close();
  }
  if (conn_->unsent() == 0) caller_.active = gateway_.loop.now();  // it keeps up, so it is not stalled
  send(message, caller_.resp3);
  check_budget();
}

void Connection::check_budget() {
  count_buffered();
  if (budget_.used > budget_.limit) budget_.exceeded();
}

size_t Connection::count_buffered() {
  const size_t bytes = conn_ ? output_bytes() + pipeline_->held_bytes() : 0;
  budget_.recount(buffered_, bytes < kCountedBytesMin ? 0 : bytes);
  return buffered_;
}

void Connection::check_deadlines() {
  if (!conn_ || pipeline_->busy()) return;
  const auto idle = gateway_.loop.now() - caller_.active;
  if (idle > std::chrono::seconds(1) && conn_->held() > kIdleBufferBytes) conn_->trim();
  if (pipeline_->blocked() || (caller_.subscribed() && !caller_.quit && !eof_)) return;
  const auto limit = caller_.quit || refused_ ? kUnwelcomeTimeout : gateway_.options.idle_timeout;
  if (limit.count() > 0 && idle > limit) close();
}

void Connection::drain() {
  pipeline_->drain();
  process();
}

void Connection::close() {
  if (!conn_) return;
  const auto self = shared_from_this();
  conn_.reset();
  count_buffered();
  gateway_.clients.erase(caller_.id);
  caller_.subscriptions().remove_all(caller_.id);
  gateway_.expiry_events.remove(caller_.id);
  gateway_.tracker.leave(caller_.id);
  caller_.announce();
  pipeline_->close();
  release_when_done();
}

void Connection::release_when_done() {
  if (processing_ || pipeline_->busy() || !closed_) return;
  gateway_.broker.leave(caller_.id);
  std::exchange(closed_, nullptr)();
}

}  // namespace cantle::respgate
