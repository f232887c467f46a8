// CertificateDirectory: a certificate authority and the certificates it has issued, as NAME.pem and NAME.key.
//
// Keys are never replaced. Renewing signs the same key again, so only the .pem file changes, and a renewed CA still
// verifies the certificates that it issued before.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"

namespace cantle::zkctl::setup {

constexpr const char* kCaName = "ca";
constexpr base::Duration kCaValidity = std::chrono::days(3650), kCertificateValidity = std::chrono::days(365);

struct CertificateInfo {
  std::string name{};
  bool is_ca = false;
  std::vector<std::string> hosts{};  // none: a client certificate
  int64_t expires = 0;               // Unix time
};

// usage: neither a DNS name nor an IP address.
base::Status validate_host(const std::string& host);

class CertificateDirectory {
 public:
  explicit CertificateDirectory(std::string path) : path_(std::move(path)) {}

  std::string certificate_path(const std::string& name) const { return path_ + "/" + name + ".pem"; }
  std::string key_path(const std::string& name) const { return path_ + "/" + name + ".key"; }
  bool has(const std::string& name) const;
  base::Result<CertificateInfo> inspect(const std::string& name) const;
  base::Result<bool> covers(const std::string& name, const std::string& host) const;
  base::Result<std::vector<CertificateInfo>> list() const;  // by name

  // These two fail with exists rather than overwrite a file.
  base::Status create_ca(const std::string& cluster, base::Duration validity) const;
  // A certificate never outlives the CA.
  base::Status issue(const std::string& name, const std::vector<std::string>& hosts, base::Duration validity) const;
  // A server certificate also gets the names in `more_hosts`.
  base::Status renew(const std::string& name, base::Duration validity,
                     const std::vector<std::string>& more_hosts = {}) const;

 private:
  base::Status check_unused(const std::string& name) const;

  std::string path_;
};

}  // namespace cantle::zkctl::setup
