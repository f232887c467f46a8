#include "lib/gateway/status_reporter.h"

#include <unistd.h>

#include <utility>

#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"

namespace cantle::gateway {

constexpr size_t kReportRecipients = 3;
constexpr std::chrono::minutes kRefusedReportPause{10};  // each refusal is a line in the servers' audit logs

StatusReporter::StatusReporter(io::Loop& loop, Discovery discovery, std::string name, std::string flag,
                               const io::Tls* listener)
    : loop_(loop), discovery_(std::move(discovery)), flag_(std::move(flag)), listener_(listener) {
  char host[256] = {};
  ::gethostname(host, sizeof host - 1);
  report_ = {std::move(name), host};
  timer_.start({}, model::kGatewayReportEvery);
}

std::vector<model::CertificateExpiry> StatusReporter::expiring() const {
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

std::vector<io::Address> StatusReporter::recipients() const {
  if (!discovery_.endpoints.empty()) return discovery_.endpoints;
  std::vector<io::Address> addresses;
  for (const auto& server : discovery_.servers->all()) {
    if (!server.live || server.active.role != coord::Role::partd || addresses.size() == kReportRecipients) continue;
    if (const auto address = server.address()) addresses.push_back(*address);
  }
  return addresses;
}

void StatusReporter::check() {
  // A warning, and the report that withdraws it, are sent even during the pause.
  const auto previous = std::exchange(report_.certificates, expiring());
  if (previous.empty() && report_.certificates.empty() && loop_.now() < retry_at_) return;
  if (!discovery_.endpoints.empty()) return send();
  lifetime_.renew();
  discovery_.servers->refresh(lifetime_.guard([this] { send(); }));
}

void StatusReporter::send() {
  const rpc::PeerOptions options{.identity = {.cluster = discovery_.cluster, .role = "client"}};
  const auto answered = [this](const base::Result<std::string_view>& reply) {
    if (!reply && reply.error().code == base::Code::denied) note_refusal(reply.error());
    if (--pending_ == 0) peers_.clear();
  };
  const auto addresses = recipients();
  peers_.clear();
  pending_ = addresses.size();
  for (const auto& address : addresses)
    peers_.emplace_back(loop_, address, options)
        .call(kRpc.gateway_report, wire::encode(report_), model::kGatewayReportEvery, answered);
}

void StatusReporter::note_refusal(const base::Error& error) {
  if (std::exchange(retry_at_, loop_.now() + kRefusedReportPause) == base::Instant())
    base::log(base::Level::notice, "gateway_not_reported",
              {{"error", error.text}, {"hint", "to list this gateway in zkctl status, give it any role"}});
  if (!report_.certificates.empty() && !std::exchange(warned_, true))
    base::log(base::Level::warn, "expiry_not_reported",
              {{"error", error.text}, {"hint", "a certificate expires soon, but zkctl status cannot show it"}});
}

}  // namespace cantle::gateway
