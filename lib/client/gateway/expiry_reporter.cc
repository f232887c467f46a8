#include "lib/client/gateway/expiry_reporter.h"

#include <unistd.h>

#include <utility>

#include "lib/base/log.h"
#include "lib/io/loop.h"
#include "lib/wire/codec.h"

namespace cantle::gateway {

constexpr size_t kReportRecipients = 3;

ExpiryReporter::ExpiryReporter(io::Loop& loop, Discovery discovery, std::string name, std::string flag,
                               const io::Tls* listener)
    : loop_(loop), discovery_(std::move(discovery)), flag_(std::move(flag)), listener_(listener) {
  char host[256] = {};
  ::gethostname(host, sizeof host - 1);
  report_ = {std::move(name), host};
  timer_.start({}, model::kGatewayReportEvery);
}

std::vector<model::CertificateExpiry> ExpiryReporter::expiring() const {
  const auto soon = static_cast<int64_t>(loop_.wall_ms() / 1000) + model::kCertificateWarning.count();
  std::vector<model::CertificateExpiry> found;
  const auto add = [&](const std::string& flag, std::optional<int64_t> expiry) {
    if (expiry && *expiry < soon) found.push_back({flag, *expiry});
  };
  if (const auto& tls = loop_.tls()) {
    add("--tls-cert", tls->expiry());
    add("--tls-ca", tls->ca_expiry());
  }
  if (listener_ != nullptr) add(flag_, listener_->expiry());
  return found;
}

std::vector<io::Address> ExpiryReporter::recipients() const {
  if (!discovery_.endpoints.empty()) return discovery_.endpoints;
  std::vector<io::Address> addresses;
  for (const auto& server : discovery_.servers->all()) {
    if (!server.live || server.active.role != coord::Role::partd || addresses.size() == kReportRecipients) continue;
    if (const auto address = server.address()) addresses.push_back(*address);
  }
  return addresses;
}

void ExpiryReporter::check() {
  peers_.clear();
  // After a renewal, one empty report withdraws the last one.
  const auto previous = std::exchange(report_.certificates, expiring());
  if (previous.empty() && report_.certificates.empty()) return;
  if (!discovery_.endpoints.empty()) return send();
  lifetime_.renew();
  discovery_.servers->refresh(lifetime_.guard([this] { send(); }));
}

void ExpiryReporter::send() {
  const rpc::PeerOptions options{.identity = {.cluster = discovery_.cluster, .role = "client"}};
  const auto answered = [this](const base::Result<std::string_view>& reply) {
    if (reply || reply.error().code != base::Code::denied || std::exchange(warned_, true)) return;
    base::log(base::Level::warn, "expiry_not_reported",
              {{"error", reply.error().text}, {"hint", "a certificate expires soon, but zkctl status cannot show it"}});
  };
  for (const auto& address : recipients())
    peers_.emplace_back(loop_, address, options)
        .call("gateway.report", wire::encode(report_), model::kGatewayReportEvery, answered);
}

}  // namespace cantle::gateway
