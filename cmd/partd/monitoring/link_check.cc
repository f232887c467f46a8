#include "cmd/partd/monitoring/link_check.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <list>

#include "lib/common/base/printable.h"
#include "lib/common/io/conn.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/timer.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"
#include "lib/control/model/link_messages.h"

namespace cantle::partd {
namespace {

constexpr size_t kLinkChecksMax = 8, kGoodLinksMax = 1024;
constexpr uint32_t kLinkTimeoutMsMax = 10000;
// ZooKeeper logs each connection to its election port, so a success is remembered.
constexpr std::chrono::seconds kGoodLinkLifetime{30};

using GoodLinks = std::map<std::pair<std::string, std::string>, base::Instant>;  // by address and kind

class LinkProbe final : io::ConnHandler {
 public:
  using Done = std::function<void(const std::string& error)>;

  LinkProbe(io::Loop& loop, const io::Address& address, std::string kind, Done done)
      : kind_(std::move(kind)),
        done_(std::move(done)),
        conn_(io::Conn::connect(loop, address, *this, kind_ == model::kServerLink ? loop.tls() : nullptr)) {}

 private:
  void on_connected(io::Conn& conn) override { kind_ == model::kZooKeeperLink ? conn.write("srvr") : finish(""); }
  void on_bytes(io::Conn&, std::string_view) override { finish(""); }
  void on_closed(io::Conn&, const base::Error& why) override {
    const bool refused = ::strcasestr(why.text.c_str(), std::strerror(ECONNREFUSED)) != nullptr;
    finish(refused && kind_ == model::kUnusedLink ? "" : why.text);
  }
  void finish(const std::string& error) {
    done_(error);
    conn_.reset();
  }

  std::string kind_;
  Done done_;
  std::unique_ptr<io::Conn> conn_;
};

class LinkRequest {
 public:
  LinkRequest(io::Loop& loop, GoodLinks& good, const model::LinkCheck& request, rpc::Responder responder)
      : responder_(std::move(responder)), timer_(loop, [this] { reply(); }) {
    for (const auto& target : request.targets) {
      if (good.contains(target)) continue;
      reply_.errors[target.first] = "timed out";
      probes_.emplace_back(loop, *io::parse_address(target.first), target.second,
                           [this, &loop, &good, target](const std::string& error) {
                             reply_.errors[target.first] = error;
                             if (error.empty() && good.size() < kGoodLinksMax) good[target] = loop.now();
                             if (++finished_ == probes_.size()) timer_.start({});
                           });
    }
    timer_.start(std::chrono::milliseconds(probes_.empty() ? 0 : std::min(request.timeout_ms, kLinkTimeoutMsMax)));
  }
  bool answered() const { return answered_; }

 private:
  void reply() {
    probes_.clear();
    std::erase_if(reply_.errors, [](const auto& entry) { return entry.second.empty(); });
    responder_.ok(wire::encode(reply_));
    answered_ = true;
  }

  rpc::Responder responder_;
  model::LinkCheckReply reply_;
  std::list<LinkProbe> probes_;
  size_t finished_ = 0;
  bool answered_ = false;
  io::Timer timer_;
};

base::Result<model::LinkCheck> decode_link_check(std::string_view params) {
  TRY_ASSIGN(auto request, wire::decode<model::LinkCheck>(params));
  if (request.targets.size() > model::kLinkTargetsMax)
    return base::fail(base::Code::too_large,
                      "link.check takes at most " + std::to_string(model::kLinkTargetsMax) + " targets");
  for (const auto& [text, kind] : request.targets) {
    if (const auto address = io::parse_address(text); !address || address->kind != io::Address::Kind::tcp)
      return base::fail(base::Code::invalid, "a target must be host:port, not " + base::excerpt(text));
    if (kind != model::kServerLink && kind != model::kZooKeeperLink && kind != model::kOpenLink &&
        kind != model::kUnusedLink)
      return base::fail(base::Code::invalid,
                        "unknown kind " + base::excerpt(kind) + "; see share/doc/cantle/interface.md");
  }
  return request;
}

}  // namespace

void serve_link_check(io::Loop& loop, rpc::Server& server) {
  struct Checks {
    GoodLinks good;
    std::list<LinkRequest> requests;
  };
  server.handle(kRpc.link_check, [&loop, checks = std::make_shared<Checks>()](const rpc::Call& call,
                                                                              const rpc::Responder& responder) {
    const auto request = decode_link_check(call.params);
    if (!request) return responder.fail(request.error());
    checks->requests.remove_if(std::mem_fn(&LinkRequest::answered));
    if (checks->requests.size() >= kLinkChecksMax)
      return responder.fail(
          {base::Code::overloaded, "too many link checks (limit " + std::to_string(kLinkChecksMax) + "); retry later"});
    std::erase_if(checks->good, [&](const auto& entry) { return loop.now() - entry.second > kGoodLinkLifetime; });
    checks->requests.emplace_back(loop, checks->good, *request, responder);
  });
}

}  // namespace cantle::partd
