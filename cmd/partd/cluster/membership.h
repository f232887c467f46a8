// Membership: this server's own entries in the coordination service: enrollment, registration and version.
#pragma once

#include <memory>
#include <optional>

#include "cmd/partd/enroll.h"
#include "cmd/partd/storage.h"
#include "lib/client/metadata/md_client.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/daemon/sockets.h"
#include "lib/common/io/task.h"
#include "lib/control/coord/registration.h"

namespace cantle::partd {

class Membership {
 public:
  Membership(host::Host& host, const Config& config, RunState& run, const Storage& storage, coord::Session& session,
             const coord::Layout& layout, client::MdClient& md, daemon::Listening listening)
      : host_(host),
        config_(config),
        run_(run),
        storage_(storage),
        session_(session),
        layout_(layout),
        md_(md),
        listening_(std::move(listening)) {}

  // Publishes the configured rack and weight. At the first start it also obtains the server number.
  void enroll(std::function<void(const Enrollment::Answer&)> done,
              decltype(EnrollSpec::before_write) before_write = {});
  coord::Active active() const;
  void register_active();
  void publish_version(std::optional<uint32_t> replpush_format);
  void update_active();
  void coord_event(coord::Event event);
  void withdraw();
  bool registered() const { return registration_ && registration_->registered(); }
  std::optional<uint32_t> replpush_format() const { return replpush_format_; }

 private:
  io::Task<> check_name();

  host::Host& host_;
  const Config& config_;
  RunState& run_;
  const Storage& storage_;
  coord::Session& session_;
  const coord::Layout& layout_;
  client::MdClient& md_;
  daemon::Listening listening_;
  model::ServerId self_{config_.own.id};
  coord::LoopTimers timers_{host_.loop()};
  std::unique_ptr<Enrollment> enrollment_;
  std::unique_ptr<coord::Registration> registration_;
  std::optional<uint32_t> replpush_format_ = 0;  // as in coord::NodeVersion

  io::Tasks tasks_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
