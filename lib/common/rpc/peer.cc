#include "lib/common/rpc/peer.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <iterator>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "lib/common/base/backoff.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/base/log.h"
#include "lib/common/base/random.h"
#include "lib/common/io/conn.h"
#include "lib/common/io/file_range.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/network_policy.h"
#include "lib/common/io/resolver.h"
#include "lib/common/io/socket_owner.h"
#include "lib/common/io/sync_wait.h"
#include "lib/common/io/timer.h"
#include "lib/common/io/tls.h"
#include "lib/common/rpc/access/own_token.h"
#include "lib/common/rpc/advertised_socket.h"
#include "lib/common/rpc/hello.h"
#include "lib/common/rpc/socket_trust.h"
#include "lib/common/wire/frame.h"

namespace cantle::rpc {
namespace {

constexpr size_t kTrimAbove = size_t{256} << 10;  // bytes of buffers worth giving back when it is quiet
constexpr base::Duration kTrimAfter = std::chrono::seconds(1);
constexpr size_t kRepliesKept = 64;
// Replies that arrive faster do not explain why another one is late.
constexpr base::Duration kSlowFrame = std::chrono::milliseconds(50);

struct Waiting {
  Peer::Done done;
  base::Instant deadline;
  uint64_t begins = 0;   // where it begins in the stream of this connection's bytes
  bool written = false;  // to the connection; until then it stands in the queue alone
  Abandon abandon = Abandon::never;
  // Transfers only. `ends` and `delivered` are positions as in Peer::written().
  base::Duration stall{};
  base::Instant limit{};
  uint64_t ends = 0;
  std::optional<uint64_t> delivered{};
};
struct Queued {
  uint32_t msgid = 0;  // 0: a notification
  std::string frame;
  bool early = false;
};

base::Error not_sent(std::string_view why) { return {base::Code::unavailable, std::string(why)}; }

std::optional<uid_t> loopback_listener(const io::Address& address) {
  if (!io::is_loopback(address) || address.kind != io::Address::Kind::tcp) return std::nullopt;
  return io::socket_owner(io::ip_socket_address(address.host, address.port), nullptr);
}

}  // namespace

struct Peer::Core final : io::ConnHandler, std::enable_shared_from_this<Core> {
  enum class State : uint8_t { idle, connecting, greeting, ready, backoff };

  Core(io::Loop& l, io::Address a, PeerOptions o);

  void call(std::string_view method, std::string_view params, Tail tail, const CallOptions& how, Done done);
  void notify(std::string_view method, std::string_view params);
  void begin(bool use_tcp = false);   // connects
  void rested();                      // the backoff is over
  void lost(const base::Error& why);  // the connection is over, or never came
  void close();                       // without a word
  // Like lost(), but first tries the other address of an advertised socket.
  void failed(base::Error why);
  void fail_and_skip_socket(const base::Error& why);
  bool retry_socket();
  bool can_fall_back() const { return !over_tcp && is_advertised_socket(address) && address.port != 0; }
  io::Address target() const { return over_tcp ? advertised_tcp(address) : address; }

  void on_connected(io::Conn&) override;
  void on_bytes(io::Conn&, std::string_view bytes) override;
  void on_eof(io::Conn&) override { failed(not_sent("closed by " + to_string(target()))); }
  void on_closed(io::Conn&, const base::Error& why) override { failed(why); }

  bool can_send() const { return state == State::ready; }
  bool could_use_certificate() const;
  bool exposes_token() const;
  uint32_t draw_msgid();
  void enqueue(uint32_t msgid, std::string frame);
  void send_queue();
  void drop_queue();
  size_t consume(std::string_view bytes);
  void dispatch(const wire::Frame& frame);
  void say_hello(bool probe);
  void reject_socket(const std::string& why);
  void greeted(base::Result<std::string_view> reply);
  void set_ready();
  void fail_all(const base::Error& why, uint64_t handed_over);
  void arm(base::Instant deadline);
  void trim_later();
  void trim();
  void expire();
  void extend(uint32_t msgid, Waiting& entry, base::Instant now, uint64_t position) const;
  uint64_t written() const { return earlier_bytes + stream + queue_bytes; }
  uint64_t delivered() const;
  void set_connected(bool now_connected);

  io::Loop& loop;
  io::Address address;
  bool probing = false;      // the hello in progress has no token
  // These four are for an advertised socket.
  bool over_tcp = false;     // the latest connection went to its TCP address
  bool skip_socket = false;  // so will the next
  bool socket_retried = false;
  std::string socket_failure;  // why it did not answer
  PeerOptions options;
  base::Random& random = loop.random();
  State state = State::idle;
  std::unique_ptr<io::Conn> conn;
  wire::FrameScanner scanner;
  std::string pending;
  uint64_t connection = 0;    // counts them
  std::vector<Queued> queue;  // asked for before the connection was ready
  size_t queue_bytes = 0, queued_notifications = 0;
  uint64_t stream = 0;  // bytes written to this connection
  uint64_t earlier_bytes = 0;  // written to earlier connections, or dropped from the queue
  uint64_t received = 0;
  base::Instant partial_at{};  // when input last ended inside a frame
  std::optional<base::Instant> frame_begun;
  base::Instant slow_frame_at{};  // when a frame older than kSlowFrame last grew
  // Recent replies to transfers, by message ID. Times ascend too, so the entry before an ID is its latest progress.
  std::map<uint32_t, base::Instant> replies;
  uint32_t next_msgid = 1;
  uint32_t hello_msgid = 0;
  absl::flat_hash_map<uint32_t, Waiting> waiting;
  Notify on_notify;
  std::function<void(bool)> on_state;
  bool told_connected = false;
  bool accepted = false;  // the latest connection was established
  base::Backoff backoff;
  std::string last_failure;
  std::optional<base::Error> token_refusal;  // why the last connection failed, if it carried a gateway caller's token
  io::Timer connect_timer, backoff_timer, expiry, trimmer;
  uint64_t bytes_trimmed = 0;  // in and out when the trimmer was started
  base::Instant expiry_at{};
  std::shared_ptr<void> token_watch;
  base::Lifetime lifetime;  // ends with the Peer, which any callback may destroy
};

Peer::Core::Core(io::Loop& l, io::Address a, PeerOptions o)
    : loop(l),
      address(std::move(a)),
      options(std::move(o)),
      backoff(options.backoff_min, options.backoff_max),
      connect_timer(l, [this] { fail_and_skip_socket(not_sent("timed out connecting to " + to_string(target()))); }),
      backoff_timer(l, [this] { rested(); }),
      expiry(l, [this] { expire(); }),
      trimmer(l, [this] { trim(); }),
      token_watch(watch_own_token(l, [this] {
        if (update_token(options.identity) && conn) lost(not_sent("the token was replaced"));
      })) {}

void Peer::Core::call(std::string_view method, std::string_view params, Tail tail, const CallOptions& how, Done done) {
  const auto refuse = [&](base::Error error) {
    loop.defer(lifetime.guard([error = std::move(error), done = std::move(done)] { done(base::fail(error)); }));
  };
  const auto backlog = (conn ? conn->unsent() : 0) + queue_bytes;
  const auto size = params.size() + (tail ? tail->size() : 0);
  if (size + method.size() + 32 > wire::kFrameMax)
    return refuse({base::Code::too_large, "request has " + std::to_string(size) + " bytes; the frame limit is " +
                                              std::to_string(wire::kFrameMax)});
  if (waiting.size() >= options.inflight_max || backlog + size > options.output_max)
    return refuse({base::Code::overloaded, "too many pending calls to " + to_string(target()) + "; retry later"});
  if (state == State::backoff && token_refusal) return refuse(*token_refusal);
  if (state == State::backoff) return refuse(not_sent("not connected to " + to_string(target()) + ": " + last_failure));
  if (state == State::idle) begin();

  const auto msgid = draw_msgid();
  const bool is_transfer = how.stall > base::Duration::zero();
  const auto deadline = loop.now() + (is_transfer ? std::min(how.stall, how.timeout) : how.timeout);
  auto& entry = waiting[msgid];
  entry.done = std::move(done);
  entry.deadline = deadline;
  entry.abandon = how.abandon;
  arm(deadline);
  if (can_send()) {
    entry.begins = stream;
    entry.written = true;
    auto& out = conn->output();
    const auto before = out.size();
    wire::append_request(out, msgid, method, params);
    stream += out.size() - before + (tail ? tail->size() : 0);
    if (tail)
      conn->write_shared(std::move(tail));
    else
      conn->wrote();
  } else {
    std::string frame;
    wire::append_request(frame, msgid, method, params);
    if (tail) frame += *tail;
    enqueue(msgid, std::move(frame));
    queue.back().early = how.read_only;
    if (state == State::greeting) send_queue();
  }
  if (!is_transfer) return;
  entry.stall = how.stall;
  entry.limit = loop.now() + how.timeout;
  entry.ends = written();
  // Sampling the delivery first at half time keeps the system call off the common path.
  arm(loop.now() + how.stall / 2);
}

void Peer::Core::enqueue(uint32_t msgid, std::string frame) {
  queue_bytes += frame.size();
  queue.push_back({msgid, std::move(frame)});
}

void Peer::Core::drop_queue() {
  queue.clear();
  queue_bytes = queued_notifications = 0;
}

void Peer::Core::notify(std::string_view method, std::string_view params) {
  if (state == State::backoff) return;
  if (state == State::idle) begin();
  if (can_send()) {
    if (conn->unsent() + params.size() > options.output_max) return;
    auto& out = conn->output();
    const auto before = out.size();
    wire::append_notification(out, method, params);
    stream += out.size() - before;
    conn->wrote();
  } else if (queued_notifications < options.notifications_max && queue_bytes + params.size() <= options.output_max) {
    ++queued_notifications;
    std::string frame;
    wire::append_notification(frame, method, params);
    enqueue(0, std::move(frame));
  }
}

uint32_t Peer::Core::draw_msgid() {
  while (next_msgid == 0 || waiting.contains(next_msgid)) ++next_msgid;
  return next_msgid++;
}

void Peer::Core::begin(bool use_tcp) {
  over_tcp = std::exchange(skip_socket, false) || use_tcp;
  if (!over_tcp) socket_failure.clear();
  update_token(options.identity);
  state = State::connecting;
  ++connection;
  accepted = false;
  backoff_timer.stop();
  scanner.reset();
  std::string().swap(pending);
  earlier_bytes += std::exchange(stream, 0);
  connect_timer.start(options.connect_timeout);
  conn = io::Conn::connect(loop, target(), *this, loop.tls_for(options.identity.cluster.view()));
}

void Peer::Core::failed(base::Error why) {
  if (accepted && conn && conn->bytes_in() == 0)
    if (const auto user = loopback_listener(target()); user && *user != ::geteuid())
      why.text += "; without credentials, the server admits only user " + std::to_string(*user) +
                  " and root, unless it was started with --all-users";
  if (state == State::ready) return lost(why);
  if (can_fall_back()) {
    socket_failure = why.text;
    return begin(true);
  }
  if (why.code == base::Code::denied && retry_socket()) return;
  socket_retried = false;
  if (why.code != base::Code::denied && !socket_failure.empty()) why.text = socket_failure + "; " + why.text;
  lost(why);
}

// A socket that is silent or full probably belongs to the right server, so the calls do not wait for a second attempt.
void Peer::Core::fail_and_skip_socket(const base::Error& why) {
  skip_socket = can_fall_back();
  if (skip_socket) socket_failure = why.text;
  lost(why);
}

// A server that was starting may know this caller only as a Unix user. It has answered, so its socket is open by now.
bool Peer::Core::retry_socket() {
  if (socket_failure.empty() || std::exchange(socket_retried, true)) return false;
  begin();
  return true;
}

// A Unix socket carries no certificate. ServerEntry::address() adds the server's TCP address for callers that need one.
bool Peer::Core::could_use_certificate() const {
  if (!can_fall_back()) return false;
  const auto& tls = loop.tls_for(options.identity.cluster.view());
  return options.identity.token.empty() && !options.identity.token_only && tls && tls->has_certificate() &&
         tls->mode() != io::Tls::Mode::allow;
}

// A caller that has forgotten its TLS settings must find out before its token crosses the network in clear text.
bool Peer::Core::exposes_token() const {
  const auto to = target();
  return !options.identity.token.empty() && to.kind == io::Address::Kind::tcp && !conn->credentials().tls &&
         !io::is_loopback(to) && !io::network_policy().trusted;
}

void Peer::Core::rested() {
  state = State::idle;
  if (options.stay_connected) begin();
}

void Peer::Core::on_connected(io::Conn&) {
  // Anybody can take the port of a server that is down.
  const auto& policy = io::network_policy();
  const bool open_server = policy.is_server && policy.lacks_credentials && !policy.all_users && !conn->credentials().tls;
  if (const auto to = target(); (policy.owner_only || open_server) && to.kind == io::Address::Kind::tcp && io::is_loopback(to)) {
    const auto user = loopback_listener(to);
    if (!user) return lost(not_sent(to_string(to) + " has stopped listening"));
    if (!io::is_self_or_root(*user))
      return lost(not_sent(to_string(to) + " belongs to user " + std::to_string(*user) + "; to trust that user, " +
                           (policy.owner_only ? "omit --owner-only and unset CANTLE_OWNER_ONLY" : "pass --all-users")));
  }
  accepted = true;
  const bool must_greet = !options.identity.cluster.none() || !options.identity.token.empty() ||
                          options.identity.token_only || !options.identity.id.empty();
  // With TLS, only a reply shows that the server has accepted our certificate.
  if (!must_greet && !conn->credentials().tls && !is_advertised_socket(address)) return set_ready();
  state = State::greeting;
  const bool guards_token = is_advertised_socket(address) && !over_tcp && !options.identity.token.empty();
  if (guards_token && !may_receive_token(address.path, conn->credentials().uid))
    return reject_socket("belongs to another user, in a directory that others can write to");
  say_hello(guards_token || exposes_token());
  send_queue();
}

void Peer::Core::say_hello(bool probe) {
  auto hello = hello_of(options.identity);
  probing = probe;
  if (probe) {
    hello.token.clear();
    hello.probe = true;
  }
  hello_msgid = draw_msgid();
  auto& out = conn->output();
  const auto before = out.size();
  wire::append_request(out, hello_msgid, "hello", wire::encode(hello));
  stream += out.size() - before;
  conn->wrote();
}

void Peer::Core::reject_socket(const std::string& why) {
  if (can_fall_back()) return begin(true);
  lost(not_sent(to_string(target()) + " " + why + "; start " + advertised_id(address) +
                " with --listen or another --socket"));
}

void Peer::Core::greeted(base::Result<std::string_view> reply) {
  if (!reply) {
    if (reply.error().code == base::Code::unavailable) return fail_and_skip_socket(reply.error());
    // Every server of the cluster would refuse this token.
    if (!over_tcp && reply.error().detail == kUnauthenticated) return lost(reply.error());
    return failed(reply.error());
  }
  if (!is_advertised_socket(address)) return probing ? say_hello(false) : set_ready();
  const auto hello = wire::decode<HelloReply>(*reply).value_or(HelloReply{});
  const auto &id = hello.id.value, expected = advertised_id(address);
  // A replpush has the ID of its partd, and is never advertised.
  if (!over_tcp && (probing || !id.empty()) && !expected.empty() && (id != expected || hello.role.value == "replpush"))
    return reject_socket("belongs to " + hello.role.value + " " + id + " here");
  if (probing) return say_hello(false);
  if (hello.anonymous.value_or(false)) {
    if (could_use_certificate()) return begin(true);
    if (retry_socket()) return;
  }
  set_ready();
}

void Peer::Core::set_ready() {
  state = State::ready;
  socket_retried = false;
  connect_timer.stop();
  backoff.reset();
  send_queue();
  set_connected(true);
}

// A call whose deadline passed in the queue was reported as not having happened: it is not sent any more.
void Peer::Core::send_queue() {
  if (!can_send() && (probing || is_advertised_socket(address))) return;  // this connection may be replaced
  const auto end = can_send() ? queue.end() : std::ranges::find(queue, false, &Queued::early);
  for (auto it = queue.begin(); it != end; ++it) {
    const auto& item = *it;
    queue_bytes -= item.frame.size();
    if (item.msgid != 0) {
      const auto found = waiting.find(item.msgid);
      if (found == waiting.end()) {
        earlier_bytes += item.frame.size();
        continue;
      }
      found->second.begins = stream;
      found->second.written = true;
    }
    stream += item.frame.size();
    conn->write(item.frame);
  }
  queue.erase(queue.begin(), end);
  if (queue.empty()) queued_notifications = 0;
}

void Peer::Core::trim_later() {
  if (!conn || trimmer.active() || conn->held() + pending.capacity() < kTrimAbove) return;
  bytes_trimmed = conn->bytes_in() + conn->bytes_out();
  trimmer.start(kTrimAfter);
}

void Peer::Core::trim() {
  if (!conn) return;
  if (bytes_trimmed != conn->bytes_in() + conn->bytes_out()) return trim_later();
  conn->trim();
  if (pending.empty()) pending.shrink_to_fit();
}

void Peer::Core::on_bytes(io::Conn&, std::string_view bytes) {
  const auto alive = shared_from_this();
  if (bytes.starts_with(io::kTlsAlertRecord) && conn->bytes_in() == bytes.size() && !conn->credentials().tls) {
    state = State::greeting;  // the server has executed nothing
    const auto text = to_string(target()) + " requires TLS; set --tls-ca, --tls-cert and --tls-key";
    if (text != last_failure) base::log(base::Level::warn, "tls-failed", {{"error", text}});
    return failed({base::Code::denied, text});
  }
  received += bytes.size();
  trim_later();
  if (pending.empty()) {
    const auto ours = connection;
    const auto taken = consume(bytes);
    if (conn && connection == ours && taken < bytes.size()) pending.assign(bytes.substr(taken));
    return;
  }
  // A callback may call back into this object: what is read from must not move.
  std::string whole = std::move(pending);
  pending.clear();
  whole.append(bytes);
  const auto ours = connection;
  const auto taken = consume(whole);
  if (!conn || connection != ours) return;
  whole.erase(0, taken);
  pending = std::move(whole);
}

size_t Peer::Core::consume(std::string_view bytes) {
  size_t taken = 0;
  const auto ours = connection;
  wire::Frame frame;
  while (taken < bytes.size() && conn && connection == ours) {
    const auto outcome = scanner.scan(bytes.substr(taken), &frame);
    if (outcome == wire::Scan::incomplete) {
      partial_at = loop.now();
      if (!frame_begun) frame_begun = partial_at;
      if (partial_at - *frame_begun >= kSlowFrame) slow_frame_at = partial_at;
      break;
    }
    if (outcome == wire::Scan::malformed) {
      base::log(base::Level::warn, "malformed-answer", {{"peer", to_string(target())}, {"problem", scanner.problem()}});
      failed(not_sent(to_string(target()) + " sent data that is not MessagePack-RPC"));
      break;
    }
    taken += frame.size;
    frame_begun.reset();
    scanner.reset();
    dispatch(frame);
  }
  return taken;
}

void Peer::Core::dispatch(const wire::Frame& frame) {
  if (frame.type == wire::Frame::Type::notification) {
    if (on_notify && frame.params_ok) on_notify(frame.method, frame.params);
    return;
  }
  if (frame.type == wire::Frame::Type::request) {  // we serve nothing
    auto& out = conn->output();
    const auto before = out.size();
    wire::append_error(out, frame.msgid, {base::Code::invalid, "this connection does not accept requests"});
    stream += out.size() - before;
    return conn->wrote();
  }
  auto result = frame.error.empty() ? base::Result<std::string_view>(frame.result)
                                    : base::Result<std::string_view>(base::fail(wire::decode_error(frame.error)));
  if (state == State::greeting && frame.msgid == hello_msgid) return greeted(result);
  auto found = waiting.find(frame.msgid);
  if (found == waiting.end()) return;  // it came after its deadline
  const auto done = std::move(found->second.done);
  if (found->second.stall != base::Duration::zero()) {
    replies.erase(replies.lower_bound(frame.msgid), replies.end());
    replies.emplace(frame.msgid, loop.now());
    if (replies.size() > kRepliesKept) replies.erase(replies.begin());
  }
  waiting.erase(found);
  done(std::move(result));
}

void Peer::Core::lost(const base::Error& why) {
  const auto alive = lifetime.token();
  connect_timer.stop();
  const auto handed_over = conn && state == State::ready ? conn->bytes_out() : 0;
  conn.reset();
  earlier_bytes += queue_bytes;
  drop_queue();
  state = State::backoff;
  last_failure = why.text;
  token_refusal.reset();
  if (options.identity.token_only && why.detail == kUnauthenticated) token_refusal = why;
  // Half of the wait is drawn, so that clients of one server do not come back all at once.
  const auto half = backoff.next() / 2;
  backoff_timer.start(half +
                      base::Duration(static_cast<int64_t>(random.below(static_cast<uint64_t>(half.count()) + 1))));
  set_connected(false);
  if (alive) fail_all(why, handed_over);
}

void Peer::Core::fail_all(const base::Error& why, uint64_t handed_over) {
  const auto alive = lifetime.token();
  std::vector<std::pair<uint32_t, Waiting>> all;
  all.reserve(waiting.size());
  for (auto& [msgid, entry] : waiting) all.emplace_back(msgid, std::move(entry));
  waiting.clear();
  std::sort(all.begin(), all.end(), [](const auto& a, const auto& b) { return a.first < b.first; });
  for (auto& [msgid, entry] : all) {
    if (!alive) return;
    const bool sent = entry.written && entry.begins < handed_over;
    if (sent)
      entry.done(
          base::fail(base::Code::outcome_unknown, "the connection to " + to_string(target()) + " broke: " + why.text));
    else if (why.code == base::Code::denied)
      entry.done(base::fail(why));
    else
      entry.done(base::fail(why.code == base::Code::cancelled ? base::Code::unavailable : why.code, why.text));
  }
}

// One timer for all deadlines: set to the earliest known, looks at all of them when it fires. Calls mostly end
// long before, so that is rare.
void Peer::Core::arm(base::Instant deadline) {
  if (expiry.active() && expiry_at <= deadline) return;
  expiry_at = deadline;
  expiry.start(deadline - loop.now());
}

uint64_t Peer::Core::delivered() const {
  return earlier_bytes + stream - std::min<uint64_t>(stream, conn ? conn->undelivered() : 0);
}

void Peer::Core::extend(uint32_t msgid, Waiting& entry, base::Instant now, uint64_t position) const {
  if (!entry.written) return;
  auto progress = slow_frame_at;
  if (const auto later = replies.lower_bound(msgid); later != replies.begin())
    progress = std::max(progress, std::prev(later)->second);
  if (const auto before = std::exchange(entry.delivered, position); before && *before < std::min(position, entry.ends))
    progress = now;
  entry.deadline = std::max(entry.deadline, std::min(progress + entry.stall, entry.limit));
}

void Peer::Core::expire() {
  const auto alive = lifetime.token();
  const auto now = loop.refresh_now();
  std::vector<std::pair<uint32_t, Waiting>> late;
  std::optional<base::Instant> next;
  const auto position = waiting.empty() ? 0 : delivered();
  for (auto& [msgid, entry] : waiting) {
    const bool is_transfer = entry.stall != base::Duration::zero();
    if (is_transfer) extend(msgid, entry, now, position);
    const auto due = is_transfer ? std::min(entry.deadline, now + entry.stall / 2) : entry.deadline;
    if (entry.deadline <= now)
      late.emplace_back(msgid, std::move(entry));
    else if (!next || due < *next)
      next = due;
  }
  for (const auto& [msgid, entry] : late) waiting.erase(msgid);
  if (next) arm(*next);
  const bool was_ready = can_send();  // or only early calls were written
  std::sort(late.begin(), late.end(), [](const auto& a, const auto& b) { return a.first < b.first; });
  for (auto& [msgid, entry] : late) {
    if (!alive) return;
    // Once written it can no longer be called back.
    if (entry.written && was_ready)
      entry.done(base::fail(base::Code::outcome_unknown, "timed out waiting for a reply from " + to_string(target())));
    else
      entry.done(base::fail(not_sent("timed out connecting to " + to_string(target()))));
  }
}

void Peer::Core::set_connected(bool now_connected) {
  if (told_connected == now_connected) return;
  told_connected = now_connected;
  if (const auto tell = on_state) tell(now_connected);  // a copy, in case it destroys the Peer
}

void Peer::Core::close() {
  lifetime.end();
  token_watch.reset();
  waiting.clear();
  drop_queue();
  conn.reset();
  connect_timer.stop();
  backoff_timer.stop();
  expiry.stop();
  trimmer.stop();
}

Peer::Peer(io::Loop& loop, io::Address address, PeerOptions options)
    : core_(std::make_shared<Core>(loop, std::move(address), std::move(options))) {
  if (core_->options.stay_connected) core_->begin();
}

Peer::~Peer() { core_->close(); }

void Peer::call(std::string_view method, std::string_view params, base::Duration timeout, Done done) {
  core_->call(method, params, nullptr, {.timeout = timeout}, std::move(done));
}
void Peer::call(std::string_view method, std::string_view params, Tail tail, base::Duration timeout, Done done) {
  core_->call(method, params, std::move(tail), {.timeout = timeout}, std::move(done));
}
void Peer::transfer(std::string_view method, std::string_view params, base::Duration stall, Done done, Tail tail) {
  core_->call(method, params, std::move(tail), {.timeout = kTransferMax, .stall = stall}, std::move(done));
}
void Peer::request(std::string_view method, std::string_view params, const CallOptions& how, Done done) {
  core_->call(method, params, nullptr, how, std::move(done));
}
void Peer::notify(std::string_view method, std::string_view params) { core_->notify(method, params); }

bool Peer::sends_files() const { return core_->can_send() && core_->conn->sends_files(); }

void Peer::notify(std::string_view method, std::string_view params, io::FileRange tail) {
  auto& core = *core_;
  if (!sends_files() || core.conn->unsent() + params.size() + tail.size > core.options.output_max) return;
  auto& out = core.conn->output();
  const auto before = out.size();
  wire::append_notification(out, method, params);
  core.stream += out.size() - before + tail.size;
  core.conn->write_file(std::move(tail));
}

void Peer::on_notify(Notify fn) { core_->on_notify = std::move(fn); }
void Peer::on_state(std::function<void(bool)> fn) { core_->on_state = std::move(fn); }

void Peer::connect() {
  if (core_->state == Core::State::idle || core_->state == Core::State::backoff) core_->begin();
}

void Peer::move_to(io::Address address) {
  if (address == core_->address) return;
  const auto core = core_;
  if (core->conn) core->lost(not_sent("the server moved to " + to_string(address)));
  core->address = std::move(address);
  core->over_tcp = core->skip_socket = core->socket_retried = false;
  core->backoff.reset();
  if (!core->lifetime.token() || core->conn) return;
  core->backoff_timer.stop();
  core->rested();
}

void Peer::disconnect(std::string_view why) {
  if (core_->conn) core_->lost(not_sent(why));
}

void Peer::abandon() {
  const auto now = core_->loop.now();
  for (auto& [msgid, entry] : core_->waiting) {
    if (entry.abandon == Abandon::never || (entry.abandon == Abandon::if_unsent && entry.written)) continue;
    entry.deadline = now;
    entry.stall = {};
    core_->arm(now);
  }
}

bool Peer::receiving() const {
  return connected() && !core_->pending.empty() && core_->loop.now() - core_->partial_at < std::chrono::seconds(1);
}

bool Peer::backing_off() const { return core_->state == Core::State::backoff; }
uint64_t Peer::written() const { return core_->written(); }
uint64_t Peer::delivered() const { return core_->delivered(); }
uint64_t Peer::received() const { return core_->received; }
bool Peer::connected() const { return core_->state == Core::State::ready; }
const io::Address& Peer::address() const { return core_->address; }
size_t Peer::inflight() const { return core_->waiting.size(); }
size_t Peer::unsent() const { return core_->queue_bytes + (core_->conn ? core_->conn->unsent() : 0); }

base::Result<std::string> call_sync(io::Loop& loop, Peer& peer, std::string_view method, std::string_view params,
                                    base::Duration timeout) {
  const auto call = [&](const auto& done) {
    peer.call(method, params, timeout, [done](const base::Result<std::string_view>& reply) {
      done(reply ? base::Result<std::string>(*reply) : base::fail(reply.error()));
    });
  };
  constexpr base::Duration kSlack = std::chrono::seconds(1);  // the call itself ends at its deadline
  const base::Error late(base::Code::outcome_unknown, "no answer from " + to_string(peer.address()));
  return io::sync_wait<std::string>(loop, timeout + kSlack, call, late);
}

base::Result<std::string> call_sync(const io::Address& address, std::string_view method, std::string_view params,
                                    base::Duration timeout, PeerOptions options) {
  io::Loop loop;
  Peer peer(loop, address, std::move(options));
  return call_sync(loop, peer, method, params, timeout);
}

}  // namespace cantle::rpc
