// StatusReporter: tells a few partition servers, for zkctl status, that the gateway runs and which of its
// certificates expire soon. Unlike a znode, this needs neither the coordination service nor write access to it.
// It authenticates with the gateway's own certificate or Unix user, on connections that carry nothing else.
#pragma once

#include <list>

#include "lib/common/base/lifetime.h"
#include "lib/common/io/timer.h"
#include "lib/common/io/tls.h"
#include "lib/common/model/messages/process_messages.h"
#include "lib/common/rpc/peer.h"
#include "lib/gateway/sessions.h"

namespace cantle::gateway {

class StatusReporter {
 public:
  // `listener` is the certificate of `flag`. It may be null, and outlives the reporter.
  StatusReporter(io::Loop& loop, Discovery discovery, std::string name, std::string flag, const io::Tls* listener);

 private:
  std::vector<model::CertificateExpiry> expiring() const;
  std::vector<io::Address> recipients() const;
  void check();
  void send();
  void note_refusal(const base::Error& error);

  io::Loop& loop_;
  Discovery discovery_;
  model::GatewayReport report_;
  std::string flag_;
  const io::Tls* listener_;
  bool warned_ = false;
  base::Instant retry_at_{};  // after a refusal
  std::list<rpc::Peer> peers_;
  size_t pending_ = 0;
  io::Timer timer_{loop_, [this] { check(); }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::gateway
