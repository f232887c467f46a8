// Endpoint: serves GET /metrics with the daemon's samples and those of the process. It uses the loop's TLS settings.
//
//   metrics::Endpoint endpoint(loop, "partd", [&](metrics::Scrape& scrape) { scrape.add("cantle_ready", ready); });
//   TRY(endpoint.listen(flags));
//
// Ownership: destroy it before the loop and before anything that the collector reads. Threads: the loop's.
#pragma once

#include <functional>
#include <memory>

#include "lib/common/base/result.h"
#include "lib/common/io/loop.h"
#include "lib/common/metrics/flags.h"
#include "lib/common/metrics/scrape.h"

namespace cantle::http {
class Server;
}

namespace cantle::metrics {

class Endpoint {
 public:
  Endpoint(io::Loop& loop, std::string program, std::function<void(Scrape&)> collect);
  ~Endpoint();

  // Does nothing without --metrics-listen. `fallback` is used if the loop has no certificate.
  base::Status listen(const Flags& flags, const std::shared_ptr<io::Tls>& fallback = nullptr);

 private:
  std::string text() const;

  io::Loop& loop_;
  std::string program_;
  std::function<void(Scrape&)> collect_;
  base::WallMs started_ms_ = loop_.wall_ms();
  std::unique_ptr<http::Server> server_;
};

}  // namespace cantle::metrics
