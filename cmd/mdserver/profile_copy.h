// ProfileCopy: follows the cluster's profile, and keeps a copy in the data directory for zkctl rebuild.
//
// Ownership: does not own the session, the timers or the disk, and must be destroyed before them.
#pragma once

#include <functional>

#include "lib/base/lifetime.h"
#include "lib/coord/coord.h"
#include "lib/coord/layout.h"
#include "lib/coord/timers.h"
#include "lib/store/disk/disk.h"

namespace cantle::mdserver {

class ProfileCopy {
 public:
  // `on_change` gets the first profile that is read, and each different one after it.
  ProfileCopy(coord::Session& session, const coord::Layout& layout, coord::Timers& timers, store::Disk& disk,
              std::function<void(uint32_t)> on_change);

 private:
  void poll();
  void read();
  void follow(const std::string& value);
  base::Status save(const std::string& text);

  coord::Session& session_;
  std::string path_;
  coord::Timers& timers_;
  store::Disk& disk_;
  std::function<void(uint32_t)> on_change_;
  std::optional<std::string> value_;
  bool saved_ = false, watching_ = false;
  base::Lifetime lifetime_;
};

}  // namespace cantle::mdserver
