// Site: the directory that zkctl setup writes and zkctl deploy reads. File names are relative to it.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <utility>

#include "cmd/zkctl-site/setup/certificates.h"
#include "cmd/zkctl-site/setup/plan.h"

namespace cantle::zkctl::setup {

class Site {
 public:
  explicit Site(std::string root) : root_(std::move(root)) {}

  std::string path(const std::string& name) const { return root_ + "/" + name; }
  base::Result<std::string> absolute_path() const;
  CertificateDirectory certificates() const { return CertificateDirectory(path("certs")); }
  // Excludes other commands that use the directory, until the result is destroyed.
  base::Result<std::shared_ptr<void>> lock() const;

  bool has(const std::string& name) const;
  base::Result<std::string> read(const std::string& name) const;
  base::Result<std::string> read_line(const std::string& name) const;
  // Checks the syntax. Empty if the file does not exist.
  base::Result<std::string> read_config(const std::string& name) const;
  base::Result<Plan> read_plan() const;
  // Without hidden files and editors' backups. Empty if the directory does not exist.
  base::Result<std::vector<std::string>> list(const std::string& directory) const;

  // Only the owner can read new files and directories.
  base::Status make_directory(const std::string& name) const;
  base::Status write(const std::string& name, const std::string& text) const;
  base::Status write_if_missing(const std::string& name, const std::string& text) const;
  base::Status copy(const std::string& from, const std::string& to) const;
  base::Status remove(const std::string& name) const;

  static std::string host_directory(const Host& host) { return "hosts/" + host.name(); }
  // The files in a host's directory that are copies, and their originals.
  static std::map<std::string, std::string> host_copies(const Plan& plan, const Host& host);

 private:
  std::string root_;
};

}  // namespace cantle::zkctl::setup
