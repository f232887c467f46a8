// DirectoryGuard: makes sure that the server runs only on the latest state of its data directory.
//
// It advances the directory's generation (lib/control/coord/dir_marker.h) at startup, at shutdown, and at every
// interval in which the journal has grown. A directory that is behind its marker is rebuilt at startup; later, it ends
// the process.
//
// Invariants
//   * A generation is durable in the directory before it is published, so a crash never makes a directory stale.
//   * The directory advances only from the published generation, so restarts cannot make an old copy current.
//   * A stale directory gets a current generation only after its rebuild is durable.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "cmd/partd/stale/rebuilder.h"
#include "lib/common/io/task.h"
#include "lib/control/cluster/clone_check.h"
#include "lib/control/coord/dir_marker.h"

namespace cantle::partd {

class DirectoryGuard {
 public:
  DirectoryGuard(host::Host& host, const Config& config, RunState& run, Storage& storage, coord::Session& session,
                 const coord::Layout& layout, Peers& peers, std::function<base::WallMs()> newest_version_ms)
      : host_(host),
        config_(config),
        run_(run),
        storage_(storage),
        session_(session),
        layout_(layout),
        peers_(peers),
        newest_version_ms_(std::move(newest_version_ms)) {}

  // Calls back once the server may use the directory; immediately if it already may. The engine must be open.
  void claim(coord::Active own, std::function<void()> done);
  // Compares the directory with its marker now.
  void check();
  // Publishes the final generation. Waits for at most one interval.
  void close(std::function<void()> done);
  // Why a stale directory cannot be rebuilt yet; otherwise empty.
  const std::string& waiting() const { return waiting_; }

 private:
  enum class Round : uint8_t { current, retry, stopped };  // stopped: the server has failed

  void tick();
  // An error ends the server.
  io::Task<Round> compare();
  io::Task<Round> rebuild();
  io::Task<Round> advance(coord::Generation next);
  io::Task<Round> publish(const coord::DirMarker& marker);
  coord::DirMarker marker_for(coord::Generation generation) const;
  void end_round(bool current);
  coord::Generation successor() { return {marker_.generation.count + 1, host_.random().u64()}; }
  uint64_t journal_end() const { return storage_.engine().status().head.sequence; }
  std::string path() const { return coord::marker_path(layout_, storage_.identity().number); }

  host::Host& host_;
  const Config& config_;
  RunState& run_;
  Storage& storage_;
  coord::Session& session_;
  const coord::Layout& layout_;
  Peers& peers_;
  std::function<base::WallMs()> newest_version_ms_;
  client::CloneCheck clones_{host_.loop(), session_, layout_, peers_.options().identity};
  std::unique_ptr<Rebuilder> rebuilder_;
  coord::Active own_;
  std::function<void()> on_claimed_, on_closed_;

  coord::Generation local_;
  coord::DirMarker marker_;          // as last read
  std::optional<int32_t> version_;   // of its znode; empty: there is none
  std::optional<uint64_t> covered_;  // journal_end() when the published generation began
  std::string waiting_;
  bool claimed_ = false, busy_ = false, closing_ = false, save_failed_ = false;
  unsigned idle_ticks_ = 0;
  io::Timer timer_{host_.loop(), [this] { tick(); }};
  io::Tasks tasks_;
};

}  // namespace cantle::partd
