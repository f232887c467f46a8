// Lease: excludes other writers from storage that has no locks. See lib/design/backup.md.
//
// The holder keeps one empty object in a folder and replaces it regularly. Every step puts first and lists second, so
// of two racing writers at least one sees the other. No clocks are compared: a lease has expired if a contender sees no
// change for kLeaseExpiry. A holder that was paused that long finds its object gone before it writes again.
#pragma once

#include "cmd/partc-backup/storage/storage.h"

namespace cantle::storage {

constexpr base::Duration kLeaseRenewEvery = std::chrono::seconds(30);
constexpr base::Duration kLeaseValid = std::chrono::seconds(90), kLeaseExpiry = std::chrono::seconds(120);

class Lease {
 public:
  struct Options {
    std::string holder;   // from lease_holder()
    std::string guarded;  // the storage's path, for messages
    std::function<base::Instant()> now;
    std::function<void(base::Duration)> sleep;
    std::function<void(const std::string&)> notify;
  };

  Lease(StoragePtr folder, Options options) : folder_(std::move(folder)), options_(std::move(options)) {}
  ~Lease();
  Lease(const Lease&) = delete;
  Lease& operator=(const Lease&) = delete;

  // conflict: another writer is running.
  base::Status acquire();
  // Renews the lease if that is due, and succeeds if writing is safe. conflict: another writer took over.
  base::Status hold();

 private:
  base::Status await_expiry(const Names& others);
  base::Status renew();
  base::Status busy() const;

  StoragePtr folder_;
  Options options_;
  Names own_;              // that may exist
  std::string confirmed_;  // the object of the last successful renewal
  uint64_t renewals_ = 0;
  base::Instant renew_at_{}, valid_until_{};
  base::Status status_ = base::ok();
};

// A new name that lets other processes on this host tell whether this one is running.
std::string lease_holder();

}  // namespace cantle::storage
