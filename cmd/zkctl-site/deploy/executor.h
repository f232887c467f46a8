// Performs the steps of zkctl deploy.
#pragma once

#include "cmd/zkctl-site/deploy/logic/steps.h"
#include "cmd/zkctl-site/deploy/payload.h"
#include "cmd/zkctl-site/deploy/remote.h"

namespace cantle::deploy {

class Executor {
 public:
  // `state` is the one that the steps were planned from.
  Executor(const zkctl::setup::Site& site, const Remote& remote, const Payload& payload, const State& state)
      : site_(site), remote_(remote), payload_(payload), state_(state) {}

  base::Status perform(const Step& step) const;

 private:
  base::Status perform_here(const Step& step) const;
  base::Result<Remote::Variables> data_for(const Step& step) const;
  Words still_unregistered(Words units) const;
  base::Status zkctl(Words command) const;
  bool has_loaded_roles(const std::string& report) const;
  base::Status write_record(const Words& skipped, bool closed) const;
  base::Status secure_znodes(const std::string& credentials) const;
  std::string lost_servers() const;
  base::Status rebuild() const;
  base::Status rename_backup_jobs() const;

  const zkctl::setup::Site& site_;
  const Remote& remote_;
  const Payload& payload_;
  const State& state_;
};

}  // namespace cantle::deploy
