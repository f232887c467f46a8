// World: two sites on which a drill runs, simulated or real. A world is created in an empty working directory, with the
// coordination service of each site running and no server started.
#pragma once

#include <array>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

#include "lib/common/daemon/app.h"
#include "lib/common/io/loop.h"
#include "test/drill/storage_calls.h"

namespace cantle::drill {

using namespace std::chrono_literals;

using Site = size_t;
inline const std::array<std::string, 2> kSiteNames{"east", "west"};

constexpr size_t kHosts = 3;  // of each site

// Ends the drill. Never thrown from a callback.
struct Violation : std::runtime_error {
  using std::runtime_error::runtime_error;
};

struct Command {
  Site site = 0;
  std::string line;   // words separated by spaces, starting with the program
  bool unit = false;  // run with the identity of the systemd units, not the administrator's
  StorageFault fault{};
};

// A command that was started.
class Program {
 public:
  static constexpr int kKilled = 137;
  virtual ~Program() = default;
  virtual std::optional<int> exit_status() = 0;
  virtual void kill() = 0;
  virtual std::string printed(int fd) = 0;
};

class World {
 public:
  virtual ~World() = default;

  // Time passes, and the clients run, while the drill waits on this loop.
  virtual io::Loop& loop() = 0;
  virtual daemon::GlobalFlags client_flags(Site site) = 0;
  virtual std::string writer_token(Site) { return {}; }
  virtual std::shared_ptr<Program> start(const Command& command) = 0;

  // IDs are unique across the sites. One that starts with 'm' is an mdserver's, and any other a partd's.
  // Each partd is in a rack named like its ID.
  virtual void start_server(Site site, size_t host, const std::string& id) = 0;
  virtual std::string host_name(size_t host) const = 0;  // as its servers advertise it
  // The server does nothing until it is killed, and its connections stay open.
  virtual void silence_server(Site site, const std::string& id) = 0;
  virtual void kill_server(const std::string& id) = 0;
  // These need a stopped partd.
  virtual void copy_data(const std::string& id) = 0;
  virtual void restore_copy(const std::string& id) = 0;

  // Both last across restarts, until they are set to 0.
  virtual void set_sync_time(const std::string& id, base::Duration time) = 0;
  virtual bool set_link_rate(uint64_t mbit) = 0;  // of all servers; false if this world cannot limit links

  // True if each server's data is in the directory ID, and each site's coordination data in SITE-coord.
  virtual bool has_real_files() const = 0;
  // Called instead of the destructor. Returns a hash of all events, or 0 if runs are not reproducible.
  virtual uint64_t finish() = 0;
};

}  // namespace cantle::drill
