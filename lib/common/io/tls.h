// Tls: the certificate, trusted CAs and policy for the TCP connections of a loop. TLS 1.3 only.
//
//   TRY_ASSIGN(auto tls, io::Tls::load({.ca = "ca.pem", .cert = "app.pem", .key = "app.key"}));
//   loop.set_tls(tls);  // applies to every TCP Conn and Listener of the loop
//
// Invariants
//   * An outgoing TLS connection never falls back to plaintext.
//   * A failed reload() changes nothing. A successful one affects new connections only.
// Threads: any.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "lib/common/base/result.h"
#include "lib/common/io/tls_settings.h"

struct ssl_ctx_st;

namespace cantle::io {

class Tls {
 public:
  enum class Mode : uint8_t { allow, prefer, require };

  // Null if TLS is off. usage: inconsistent settings; identity: an unusable file or an expired certificate.
  static base::Result<std::shared_ptr<Tls>> load(const TlsSettings& settings);
  // Reads the files again. The mode and the handshake timeout do not change.
  base::Status reload(const TlsSettings& settings);
  // Checks, now and on every reload, that servers with the same CAs would accept the certificate for `host`.
  base::Status serve_as(const std::string& host);

  Mode mode() const { return mode_; }
  base::Duration handshake_timeout() const { return handshake_timeout_; }
  bool has_certificate() const;
  bool requires_client_certificate() const;  // of every TCP client
  std::optional<int64_t> expiry() const;     // of the certificate, in seconds since the Unix epoch
  std::optional<int64_t> ca_expiry() const;  // likewise, the earliest of the trusted CAs
  std::shared_ptr<ssl_ctx_st> context() const;

 private:
  Tls(Mode mode, base::Duration handshake_timeout) : mode_(mode), handshake_timeout_(handshake_timeout) {}

  const Mode mode_;
  const base::Duration handshake_timeout_;
  mutable std::mutex mutex_;  // guards the members below
  std::shared_ptr<ssl_ctx_st> context_;
  TlsSettings settings_;
  std::string host_;
};

// What a Loop uses by default. daemon::run() sets it from the flags, before any thread starts, so that no connection
// of a program can miss them. Libraries use Loop::set_tls() instead.
void set_default_tls(std::shared_ptr<Tls> tls);
const std::shared_ptr<Tls>& default_tls();

}  // namespace cantle::io
