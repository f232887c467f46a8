#include "lib/common/http/connection.h"

#include <zlib.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <ctime>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "lib/common/base/utc_text.h"
#include "lib/common/io/loop.h"

namespace cantle::http {

namespace {

// Bodies up to this size are always accepted, so that large uploads cannot lock out small requests.
constexpr size_t kSmallBodyBytes = size_t{16} << 10;
// A shutdown waits this long for a client that does not read the end of a stream that was cut short.
constexpr base::Duration kCutOffWait = std::chrono::seconds(2);
constexpr const char* kBusy = "too many requests or request bytes in progress; retry later";

base::Code code_of(const Rejection& why) {
  if (why.status == 503) return base::Code::overloaded;
  return why.status == 413 || why.status == 431 ? base::Code::too_large : base::Code::malformed;
}

const std::string& http_date(Context& context) {
  const auto second = context.loop.wall_ms() / 1000;
  if (std::exchange(context.date_second, second) == second && !context.date.empty()) return context.date;
  return context.date = base::utc_text(second * 1000, "%a, %d %b %Y %H:%M:%S GMT");
}

// If the Content-Encoding is gzip, decompresses the body in place and removes that header.
std::optional<Rejection> decompress_body(Request& request, size_t bytes_max) {
  const auto encoding = request.header("content-encoding").value_or("");
  if (!equals_ignoring_case(encoding, "gzip") && !equals_ignoring_case(encoding, "x-gzip")) return std::nullopt;
  z_stream stream{};
  if (inflateInit2(&stream, 16 + MAX_WBITS) != Z_OK) return Rejection{503, "out of memory; retry later"};
  const std::unique_ptr<z_stream, decltype(&inflateEnd)> cleanup(&stream, inflateEnd);
  stream.next_in = reinterpret_cast<Bytef*>(request.body.data());
  stream.avail_in = static_cast<uInt>(request.body.size());

  std::string plain;
  std::array<char, 16384> buffer{};
  for (int status = Z_OK; status != Z_STREAM_END || stream.avail_in > 0;) {
    if (status == Z_STREAM_END) inflateReset(&stream);  // another member follows
    stream.next_out = reinterpret_cast<Bytef*>(buffer.data());
    stream.avail_out = static_cast<uInt>(buffer.size());
    status = inflate(&stream, Z_NO_FLUSH);
    if (status != Z_OK && status != Z_STREAM_END)
      return Rejection{400, "Content-Encoding is gzip, but the body is truncated, damaged or not in gzip format"};
    plain.append(buffer.data(), buffer.size() - stream.avail_out);
    if (plain.size() > bytes_max)
      return Rejection{413,
                       "the decompressed request body exceeds the limit of " + std::to_string(bytes_max) + " bytes"};
  }
  request.body = std::move(plain);
  std::erase_if(request.headers, [](const auto& header) { return header.first == "content-encoding"; });
  return std::nullopt;
}

}  // namespace

Connection::Connection(Context& context, std::unique_ptr<io::Conn> conn, std::function<void()> closed)
    : context_(context),
      conn_(std::move(conn)),
      closed_(std::move(closed)),
      parser_(context.options.body_bytes_max),
      active_(context.loop.now()) {
  conn_->allow_slow_reader();
  conn_->start(*this);
}

Connection::~Connection() {
  if (exchange_) exchange_->on_closed_ = nullptr;  // the server is being destroyed
  detach();
  context_.unsent.recount(unsent_, 0);
}

void Connection::on_bytes(io::Conn&, std::string_view bytes) {
  if (cut_off_) return;
  sender_->sent(context_.loop.now());
  input_ += bytes;
  process();
}

void Connection::on_eof(io::Conn&) {
  eof_ = true;
  sender_->closed(context_.loop.now());
  if (exchange_ && (exchange_->streaming() || exchange_->closes_at_eof_)) return close();
  process();
}

void Connection::on_drained(io::Conn&) {
  if (!exchange_) return process();
  if (const auto resume = std::exchange(exchange_->resume_, nullptr)) ExchangePtr(exchange_)->when_writable(resume);
}

void Connection::process() {
  const auto ready = [this] { return !exchange_ && !cut_off_ && !conn_->finishing() && !congested(); };
  processing_ = true;
  while (ready() && !sender_->cancelled() && read_request()) start_request();
  processing_ = false;
  if (eof_ && ready()) return conn_->finish();
  const bool full = input_.size() >= kHeaderBytesMax;
  if (paused_ && !full) sender_->sent(context_.loop.now());
  if (std::exchange(paused_, full) != full) full ? conn_->pause() : conn_->resume();
}

bool Connection::read_request() {
  if (input_.empty()) return false;
  if (!std::exchange(receiving_, true)) request_start_ = context_.loop.now();
  input_.erase(0, parser_.feed(input_));
  const auto& request = parser_.partial();
  if (refusal_) {
    reject(*refusal_);
  } else if (parser_.state() == Parser::State::rejected) {
    reject(parser_.rejection());
  } else if (!reserve(request.body.size())) {
    reject({503, kBusy});
  } else if (parser_.state() == Parser::State::body && !std::exchange(continued_, true)) {
    if (!request.http_1_0 && equals_ignoring_case(request.header("expect").value_or(""), "100-continue"))
      conn_->write("HTTP/1.1 100 Continue\r\n\r\n");
  }
  return parser_.state() == Parser::State::complete;
}

void Connection::start_request() {
  auto request = parser_.take();
  const size_t received = request.body.size();
  if (const auto bad = decompress_body(request, context_.options.body_bytes_max)) return reject(*bad);
  if (request.body.size() > received && !reserve(request.body.size())) return reject({503, kBusy});
  receiving_ = continued_ = false;
  const auto exchange = std::make_shared<Exchange>(*this, std::move(request), std::move(reservation_), sender_);
  exchange_ = exchange;
  context_.handler(exchange);
}

bool Connection::reserve(size_t body_bytes) {
  reservation_.reset();
  reservation_ = std::make_unique<Reservation>(context_.usage, body_bytes > kSmallBodyBytes ? body_bytes : 0);
  // There can be more requests than connections, because clients may disconnect without waiting.
  return context_.usage->bytes <= context_.options.buffered_bytes_max &&
         context_.usage->requests <= 4 * context_.options.connections_max;
}

void Connection::reject(const Rejection& why) {
  Response response{.status = why.status};
  response.body = R"({"code":")" + std::string(base::code_name(code_of(why))) + R"(","error":")" + why.text + "\"}\n";
  if (why.status == 503) response.add_header("Retry-After", "1");
  write_response(response, false);
  if (context_.options.on_rejected) context_.options.on_rejected(why.status, context_.loop.now() - request_start_);
  parser_.take();
  reservation_.reset();
  input_.clear();
  receiving_ = false;
  end_exchange(true);
}

void Connection::write_response(const Response& response, bool stream) {
  static const Request rejected{.method = {}, .target = {}, .body = {}, .headers = {}, .keep_alive = false};
  const Request& request = exchange_ ? exchange_->request() : rejected;
  const bool has_body = response.status != 304;
  last_request_ = last_request_ || !request.keep_alive || (stream && request.http_1_0);
  // HTTP/1.0 has no chunks, so only a reset can signal a failure. Unix sockets have no reset and always get chunks.
  unframed_ = stream && request.http_1_0 && conn_->kind() == io::Address::Kind::tcp;
  if (unframed_) conn_->reset_unless_finished();

  auto& out = conn_->output();
  out.append("HTTP/1.1 ").append(std::to_string(response.status)).append(" ").append(reason_phrase(response.status));
  out.append("\r\nDate: ").append(http_date(context_));
  // No response may be cached, or rendered or embedded by a browser as anything but its declared type.
  out.append(
      "\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n"
      "Cross-Origin-Resource-Policy: same-origin\r\n");
  if (has_body) out.append("Content-Type: ").append(response.content_type).append("\r\n");
  if (has_body && !stream) out.append("Content-Length: ").append(std::to_string(response.body.size())).append("\r\n");
  if (stream && !unframed_) out.append("Transfer-Encoding: chunked\r\n");
  if (last_request_)
    out.append("Connection: close\r\n");
  else if (request.http_1_0)
    out.append("Connection: keep-alive\r\n");
  out.append(response.headers).append("\r\n");
  if (has_body && !stream && request.method != "HEAD") out.append(response.body);
  wrote();

  active_ = context_.loop.now();
}

void Connection::write_chunk(std::string_view bytes) {
  if (unframed_) {
    conn_->output().append(bytes);
    return wrote();
  }
  std::array<char, 16> size{};
  char* end = std::to_chars(size.begin(), size.end(), bytes.size(), 16).ptr;
  auto& out = conn_->output();
  out.reserve(out.size() + size.size() + bytes.size() + 4);
  out.append(size.data(), end).append("\r\n").append(bytes).append("\r\n");
  wrote();
}

void Connection::wrote() {
  conn_->wrote();
  if (!std::exchange(delivering_, true)) active_ = context_.loop.now();
  count_buffered();
  if (context_.unsent.used > context_.unsent.limit) context_.unsent.exceeded();
}

size_t Connection::count_buffered() {
  context_.unsent.recount(unsent_, conn_->unsent());
  return unsent_;
}

bool Connection::congested() {
  // Once half of the total is in use, each connection buffers only one write.
  const bool scarce = context_.unsent.used > context_.unsent.limit / 2;
  if (count_buffered() < (scarce ? 1 : io::kOutputHigh)) return false;
  conn_->request_drained();
  return true;
}

void Connection::end_exchange(bool complete) {
  detach();
  cut_off_ = !complete;
  if (cut_off_ && unframed_) return;  // check_deadlines() resets the connection once the client has the output
  if (cut_off_ || last_request_) return conn_->finish();
  if (processing_ || (input_.empty() && !eof_)) return;
  context_.loop.defer([weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->process();
  });
}

void Connection::detach() {
  const auto exchange = std::exchange(exchange_, nullptr);
  if (!exchange) return;
  exchange->connection_ = nullptr;
  exchange->resume_ = nullptr;
  if (auto closed = std::exchange(exchange->on_closed_, nullptr)) context_.loop.defer(std::move(closed));
}

void Connection::close() {
  sender_->closed(context_.loop.now());
  detach();
  std::exchange(closed_, nullptr)();
}

void Connection::check_deadlines() {
  const auto now = context_.loop.now();
  const auto& options = context_.options;
  if (delivering_) {
    const auto delivered = conn_->bytes_delivered();
    delivering_ = !conn_->all_delivered();
    if (std::exchange(delivered_, delivered) < delivered || !delivering_) active_ = now;
  }
  if (cut_off_ && unframed_ && !delivering_) return close();
  // The kernel delivers what it holds even after the process has exited.
  if (draining_ && conn_->finishing() && conn_->unsent() == 0 && now - active_ > kCutOffWait) return close();
  if (conn_->held() > kSmallBodyBytes) conn_->trim();
  if (input_.capacity() > kSmallBodyBytes) input_.shrink_to_fit();
  if (receiving_ && !conn_->finishing()) {
    if (now - request_start_ > options.read_timeout)
      reject({408, "the request was not received within " + std::to_string(base::to_ms(options.read_timeout)) + " ms"});
  } else if (!exchange_ || delivering_) {
    const auto limit = refusal_ ? options.read_timeout : options.idle_timeout;
    if (now - active_ > (draining_ && cut_off_ ? std::min(limit, kCutOffWait) : limit)) close();
  }
}

void Connection::drain() {
  last_request_ = draining_ = true;
  if (exchange_ && exchange_->streaming()) {
    exchange_->write(exchange_->shutdown_notice_);
    end_exchange(false);
  } else if (!exchange_ && !receiving_ && !cut_off_) {
    conn_->finish();
  }
}

}  // namespace cantle::http
