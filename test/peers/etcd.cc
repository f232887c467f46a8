// etcd's protocol, as much of it as a put and a linearizable range of one key take: gRPC over HTTP/2 (by nghttp2), its
// messages written by hand. Of its KV service:
//
//   PutRequest    1: bytes key, 2: bytes value
//   RangeRequest  1: bytes key                       (not serializable: linearizable)
//   RangeResponse 2: repeated KeyValue kvs
//   Maintenance.StatusResponse  1: header {2: member_id}, 4: leader
#include <nghttp2/nghttp2.h>

#include <cstring>
#include <memory>
#include <utility>

#include "lib/common/base/bytes.h"
#include "test/peers/protocols.h"

namespace cantle::peers {
namespace {

constexpr int32_t kWindow = 1 << 24;
constexpr std::string_view kPut = "/etcdserverpb.KV/Put", kRange = "/etcdserverpb.KV/Range";

void append_varint(std::string& out, uint64_t v) {
  for (; v >= 0x80; v >>= 7) out.push_back(static_cast<char>(v | 0x80));
  out.push_back(static_cast<char>(v));
}
void append_bytes_field(std::string& out, uint32_t field, std::string_view bytes) {
  append_varint(out, field << 3 | 2);
  append_varint(out, bytes.size());
  out.append(bytes);
}

// One call under way: a message out, a message in.
struct Call {
  uint32_t tag = 0;
  std::string out;  // with gRPC's five bytes in front
  size_t sent = 0;
  std::string in;
  std::string status;  // gRPC's, from the trailers
};

// Calls over one connection; bytes in, bytes out.
class Grpc {
 public:
  Grpc() {
    nghttp2_session_callbacks* callbacks = nullptr;
    nghttp2_session_callbacks_new(&callbacks);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    nghttp2_session_client_new(&session_, callbacks, this);
    nghttp2_session_callbacks_del(callbacks);
    const nghttp2_settings_entry settings[] = {{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, kWindow},
                                               {NGHTTP2_SETTINGS_ENABLE_PUSH, 0}};
    nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, settings, 2);
    nghttp2_session_set_local_window_size(session_, NGHTTP2_FLAG_NONE, 0, kWindow);
  }
  ~Grpc() { nghttp2_session_del(session_); }
  Grpc(const Grpc&) = delete;
  Grpc& operator=(const Grpc&) = delete;

  void begin(Call& call, std::string_view path, std::string_view message) {
    call.out.assign(1, '\0');  // not compressed
    for (int shift = 24; shift >= 0; shift -= 8) call.out.push_back(static_cast<char>(message.size() >> shift));
    call.out.append(message);
    call.sent = 0;
    call.in.clear();
    call.status.clear();
    const nghttp2_nv headers[] = {
        pair(":method", "POST"),           pair(":scheme", "http"), pair(":path", path),
        pair(":authority", "127.0.0.1"),   pair("te", "trailers"),  pair("content-type", "application/grpc"),
        pair("user-agent", "cantle-peers")};
    nghttp2_data_provider body{};
    body.source.ptr = &call;
    body.read_callback = read_body;
    nghttp2_submit_request(session_, nullptr, headers, sizeof headers / sizeof headers[0], &body, &call);
  }
  void write(std::string* out) {
    const uint8_t* data = nullptr;
    for (ssize_t n = 0; (n = nghttp2_session_mem_send(session_, &data)) > 0;)
      out->append(reinterpret_cast<const char*>(data), static_cast<size_t>(n));
  }
  // Calls that ended.
  base::Result<std::vector<Call*>> read(std::string_view bytes) {
    const auto n = nghttp2_session_mem_recv(session_, reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size());
    if (n < 0) return base::fail(base::Code::malformed, std::string("etcd: ") + nghttp2_strerror(static_cast<int>(n)));
    return std::exchange(ended_, {});
  }

 private:
  static nghttp2_nv pair(std::string_view name, std::string_view value) {
    const auto bytes = [](std::string_view s) { return reinterpret_cast<uint8_t*>(const_cast<char*>(s.data())); };
    return {bytes(name), bytes(value), name.size(), value.size(),
            NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE};
  }
  static Call* call_of(nghttp2_session* session, int32_t stream) {
    return static_cast<Call*>(nghttp2_session_get_stream_user_data(session, stream));
  }
  static ssize_t read_body(nghttp2_session*, int32_t, uint8_t* to, size_t room, uint32_t* flags,
                           nghttp2_data_source* source, void*) {
    auto& call = *static_cast<Call*>(source->ptr);
    const size_t n = std::min(room, call.out.size() - call.sent);
    std::memcpy(to, call.out.data() + call.sent, n);
    call.sent += n;
    if (call.sent == call.out.size()) *flags |= NGHTTP2_DATA_FLAG_EOF;
    return static_cast<ssize_t>(n);
  }
  static int on_header(nghttp2_session* session, const nghttp2_frame* frame, const uint8_t* name, size_t name_size,
                       const uint8_t* text, size_t text_size, uint8_t, void*) {
    if (std::string_view(reinterpret_cast<const char*>(name), name_size) != "grpc-status") return 0;
    if (auto* call = call_of(session, frame->hd.stream_id))
      call->status.assign(reinterpret_cast<const char*>(text), text_size);
    return 0;
  }
  static int on_data(nghttp2_session* session, uint8_t, int32_t stream, const uint8_t* data, size_t size, void*) {
    if (auto* call = call_of(session, stream)) call->in.append(reinterpret_cast<const char*>(data), size);
    return 0;
  }
  static int on_close(nghttp2_session* session, int32_t stream, uint32_t, void* self) {
    if (auto* call = call_of(session, stream)) static_cast<Grpc*>(self)->ended_.push_back(call);
    return 0;
  }

  nghttp2_session* session_ = nullptr;
  std::vector<Call*> ended_;
};

base::Result<std::string_view> message_of(const Call& call) {
  if (call.status != "0") return base::fail(base::Code::unavailable, "etcd: gRPC status '" + call.status + "'");
  if (call.in.size() < 5) return base::fail(base::Code::malformed, "etcd: an answer without a message");
  return std::string_view(call.in).substr(5);
}

class Etcd final : public Protocol {
 public:
  void begin(std::string* out) override { grpc_.write(out); }

  void request(Op op, uint64_t key, uint32_t tag, std::string*) override { begin_call({op, key}, tag); }
  bool scan(uint64_t key, uint32_t length, uint32_t tag, std::string*) override {
    begin_call({Op::scan, key, length}, tag);
    return true;
  }
  void begin_call(const Step& step, uint32_t tag) {
    while (calls_.size() <= tag) calls_.push_back(std::make_unique<Call>());
    auto& call = *calls_[tag];
    call.tag = tag;
    key_.clear();
    append_key(key_, step.key);
    message_.clear();
    append_bytes_field(message_, 1, key_);
    if (step.op == Op::put) append_bytes_field(message_, 2, values_.next());
    // An end key rather than a limit: etcd visits every key in the range to count them.
    if (step.op == Op::scan) {
      key_.clear();
      append_key(key_, step.key + step.scan_length);
      append_bytes_field(message_, 2, key_);
    }
    get_ = step.op != Op::put;
    grpc_.begin(call, get_ ? kRange : kPut, message_);
  }
  void sent(std::string* out) override { grpc_.write(out); }

  base::Status take(std::string_view bytes, std::vector<uint32_t>* done, std::string* out) override {
    TRY_ASSIGN(const auto ended, grpc_.read(bytes));
    for (const auto* call : ended) {
      TRY_ASSIGN(const auto message, message_of(*call));
      if (get_ && message.size() < kValueSize) return base::fail(base::Code::not_found, "etcd: no such key");
      done->push_back(call->tag);
    }
    grpc_.write(out);
    return base::ok();
  }

 private:
  Grpc grpc_;
  std::vector<std::unique_ptr<Call>> calls_;  // by tag
  Values values_{kValueSize};
  std::string key_, message_;
  bool get_ = false;
};

// TxnRequest 1: compare {1: result, 3: key, 4: version}, 2: success {1: range or 2: put}; TxnResponse 2: succeeded.
// A connection has one request in flight.
class EtcdTxn final : public Protocol {
 public:
  void begin(std::string* out) override { grpc_.write(out); }

  void request(Op op, uint64_t key, uint32_t, std::string*) override {
    get_ = op == Op::get;
    std::string message;
    for (uint64_t i = 0; i < (get_ ? kTxnReadKeys : 2); i++) {
      std::string name, request, wrapped;
      append_key(name, txn_key(op, key, i));
      append_bytes_field(request, 1, name);
      if (!get_) {
        append_bytes_field(message, 1, always_true(name));
        append_bytes_field(request, 2, counters_.next());
      }
      append_bytes_field(wrapped, get_ ? 1 : 2, request);
      append_bytes_field(message, 2, wrapped);
    }
    grpc_.begin(call_, "/etcdserverpb.KV/Txn", message);
  }
  void sent(std::string* out) override { grpc_.write(out); }

  base::Status take(std::string_view bytes, std::vector<uint32_t>* done, std::string* out) override {
    TRY_ASSIGN(const auto ended, grpc_.read(bytes));
    if (!ended.empty()) {
      TRY_ASSIGN(const auto message, message_of(call_));
      if (proto_number(message, 2) != 1 || (get_ && message.size() < kTxnReadKeys * kValueSize))
        return base::fail(base::Code::condition_failed, "etcd: a transaction failed or missed a key");
      done->push_back(0);
    }
    grpc_.write(out);
    return base::ok();
  }

 private:
  // The key's version is less than 2^40.
  static std::string always_true(const std::string& key) {
    constexpr uint64_t kLess = 2;
    std::string compare;
    append_varint(compare, 1 << 3);
    append_varint(compare, kLess);
    append_bytes_field(compare, 3, key);
    append_varint(compare, 4 << 3);
    append_varint(compare, uint64_t{1} << 40);
    return compare;
  }

  Values counters_{4};
  Call call_;
  Grpc grpc_;
  bool get_ = false;
};

// RangeResponse 2: kvs {3: mod_revision, 5: value}, 4: count. Compare {2: target, 3: key, 6: mod_revision}.
class EtcdStock final : public Protocol {
 public:
  void begin(std::string* out) override { grpc_.write(out); }
  void sent(std::string* out) override { grpc_.write(out); }

  void request(Op op, uint64_t key, uint32_t, std::string*) override {
    key_ = stock_key(key);
    op == Op::get ? put_stock(kStock, "") : read_stock();
  }

  base::Status take(std::string_view bytes, std::vector<uint32_t>* done, std::string* out) override {
    TRY_ASSIGN(const auto ended, grpc_.read(bytes));
    if (!ended.empty()) {
      TRY_ASSIGN(const auto message, message_of(call_));
      if (reading_)
        TRY(sell(message));
      else if (proto_number(message, 2) == 1)
        done->push_back(0);
      else
        read_stock();
    }
    grpc_.write(out);
    return base::ok();
  }

 private:
  void read_stock() {
    std::string range;
    append_bytes_field(range, 1, key_);
    reading_ = true;
    grpc_.begin(call_, kRange, range);
  }

  base::Status sell(std::string_view found) {
    constexpr uint64_t kTargetModRevision = 2;
    const auto revision = proto_number(found, 3, 2);
    if (!revision) return base::fail(base::Code::not_found, "etcd: no such item");
    found.remove_suffix(2);  // the count, which follows the value
    const auto stock = std::stoll(std::string(found.substr(found.find_last_not_of("0123456789") + 1)));
    if (stock < 1) return base::fail(base::Code::condition_failed, "etcd: sold out");
    std::string compare, condition;
    append_varint(compare, 2 << 3);
    append_varint(compare, kTargetModRevision);
    append_bytes_field(compare, 3, key_);
    append_varint(compare, 6 << 3);
    append_varint(compare, *revision);
    append_bytes_field(condition, 1, compare);
    put_stock(std::to_string(stock - 1), std::move(condition));
    return base::ok();
  }

  void put_stock(const std::string& stock, std::string txn) {
    std::string put, wrapped;
    append_bytes_field(put, 1, key_);
    append_bytes_field(put, 2, stock);
    append_bytes_field(wrapped, 2, put);
    append_bytes_field(txn, 2, wrapped);
    reading_ = false;
    grpc_.begin(call_, "/etcdserverpb.KV/Txn", txn);
  }

  Call call_;
  Grpc grpc_;
  std::string key_;
  bool reading_ = false;
};

// WatchRequest 1: create_request {1: key, 2: range_end}; WatchResponse 1: header {3: revision}, 3: created.
class EtcdWatch final : public Protocol {
 public:
  EtcdWatch(std::function<void()> created, std::function<void()> event)
      : created_(std::move(created)), event_(std::move(event)) {}

  void begin(std::string* out) override {
    std::string create, message;
    append_bytes_field(create, 1, "k");
    append_bytes_field(create, 2, "l");
    append_bytes_field(message, 1, create);
    grpc_.begin(call_, "/etcdserverpb.Watch/Watch", message);
    grpc_.write(out);
  }
  void request(Op, uint64_t, uint32_t, std::string*) override {}

  base::Status take(std::string_view bytes, std::vector<uint32_t>* done, std::string* out) override {
    TRY_ASSIGN(const auto ended, grpc_.read(bytes));
    if (!ended.empty()) return base::fail(base::Code::unavailable, "etcd: the watch ended, status " + call_.status);
    for (auto& in = call_.in; in.size() >= 5 && in.size() - 5 >= base::get_u32_be(&in[1]);) {
      const auto message = std::string_view(in).substr(5, base::get_u32_be(&in[1]));
      const uint64_t revision = proto_number(message, 3, 1).value_or(0);
      if (proto_number(message, 3)) {
        revision_ = revision;
        created_();
      }
      for (; revision_ < revision; revision_++) event_();  // each put has its own revision
      in.erase(0, 5 + message.size());
      done->push_back(0);
    }
    grpc_.write(out);
    return base::ok();
  }

 private:
  Call call_;
  Grpc grpc_;
  uint64_t revision_ = 0;
  std::function<void()> created_, event_;
};

}  // namespace

MakeProtocol etcd_watch_protocol(std::function<void()> created, std::function<void()> event) {
  return
      [created = std::move(created), event = std::move(event)] { return std::make_unique<EtcdWatch>(created, event); };
}

MakeProtocol etcd_txn_protocol() {
  return [] { return std::make_unique<EtcdTxn>(); };
}

MakeProtocol etcd_stock_protocol() {
  return [] { return std::make_unique<EtcdStock>(); };
}

MakeProtocol etcd_protocol() {
  return [] { return std::make_unique<Etcd>(); };
}

std::optional<std::string> etcd_call(uint16_t port, const std::string& path) {
  Grpc grpc;
  Call call;
  grpc.begin(call, path, "");
  std::string out;
  grpc.write(&out);
  bool ended = false;
  size_t seen = 0;
  exchange(port, out, 1, [&](std::string_view in) {
    const auto done = grpc.read(in.substr(seen));
    seen = in.size();
    ended = done && !done->empty();
    return !done || ended;
  });
  const auto message = message_of(call);
  if (!ended || !message) return std::nullopt;
  return std::string(*message);
}

std::optional<uint64_t> proto_number(std::string_view message, uint32_t field, uint32_t within) {
  const auto varint = [&]() -> uint64_t {
    uint64_t v = 0;
    for (int shift = 0; !message.empty() && shift < 64; shift += 7) {
      const auto byte = static_cast<uint8_t>(message[0]);
      message.remove_prefix(1);
      v |= uint64_t{byte & 0x7fu} << shift;
      if (byte < 0x80) break;
    }
    return v;
  };
  while (!message.empty()) {
    const uint64_t key = varint();
    if ((key & 7) == 0) {
      const uint64_t v = varint();
      if (within == 0 && key >> 3 == field) return v;
    } else if ((key & 7) == 2) {
      const auto size = std::min<uint64_t>(varint(), message.size());
      if (within != 0 && key >> 3 == within) return proto_number(message.substr(0, size), field);
      message.remove_prefix(size);
    } else {
      break;  // not in what we ask for
    }
  }
  return std::nullopt;
}

}  // namespace cantle::peers
