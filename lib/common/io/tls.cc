#include "lib/common/io/tls.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <ctime>
#include <utility>

#include "lib/common/io/certificate.h"

namespace cantle::io {
namespace {

constexpr const char* kCipherSuites = "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";

std::shared_ptr<Tls> program_tls;

base::Status unusable_file(const std::string& flag, const std::string& path, const std::string& expected) {
  return base::fail(base::Code::identity,
                    "cannot load " + flag + " " + path + ": " + take_openssl_error() + "; expected " + expected);
}

base::Status unusable_certificate(const TlsSettings& settings, const std::string& problem) {
  return base::fail(base::Code::identity, "--tls-cert " + settings.cert + ": " + problem);
}

base::Status check_settings(const TlsSettings& settings) {
  if (settings.ca.empty() && settings.client_auth != "none")
    return base::fail(base::Code::usage, "TLS needs --tls-ca, the file of trusted CA certificates");
  if (settings.cert.empty() != settings.key.empty())
    return base::fail(base::Code::usage, "--tls-cert and --tls-key must be set together");
  if (settings.client_auth != "require" && settings.client_auth != "optional" && settings.client_auth != "none")
    return base::fail(base::Code::usage,
                      "--tls-client-auth must be require, optional or none, not '" + settings.client_auth + "'");
  return base::ok();
}

base::Status load_certificate(SSL_CTX* context, const TlsSettings& settings) {
  // By default OpenSSL would prompt on the terminal for the passphrase of an encrypted key.
  SSL_CTX_set_default_passwd_cb(context, [](char*, int, int, void*) { return 0; });
  if (SSL_CTX_use_PrivateKey_file(context, settings.key.c_str(), SSL_FILETYPE_PEM) != 1)
    return unusable_file("--tls-key", settings.key, "an unencrypted PEM private key");
  if (SSL_CTX_use_certificate_chain_file(context, settings.cert.c_str()) != 1)
    return unusable_file("--tls-cert", settings.cert, "a PEM certificate");
  if (SSL_CTX_check_private_key(context) != 1) {
    ERR_clear_error();
    return unusable_certificate(settings, "the certificate does not match --tls-key " + settings.key);
  }
  const auto* certificate = SSL_CTX_get0_certificate(context);
  const int when = X509_cmp_timeframe(nullptr, X509_get0_notBefore(certificate), X509_get0_notAfter(certificate));
  if (when == 0) return base::ok();
  const int error = when > 0 ? X509_V_ERR_CERT_HAS_EXPIRED : X509_V_ERR_CERT_NOT_YET_VALID;
  return unusable_certificate(settings, certificate_problem(certificate, error, {}));
}

base::Result<std::shared_ptr<SSL_CTX>> make_context(const TlsSettings& settings) {
  TRY(check_settings(settings));
  ERR_clear_error();
  std::shared_ptr<SSL_CTX> owner(SSL_CTX_new(TLS_method()), SSL_CTX_free);
  auto* context = owner.get();
  if (context == nullptr || SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) != 1 ||
      SSL_CTX_set_ciphersuites(context, kCipherSuites) != 1)
    return base::fail(base::Code::identity, "cannot set up TLS 1.3: " + take_openssl_error());
  // No session resumption: every connection is verified against the current CAs.
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN | SSL_MODE_RELEASE_BUFFERS);
  X509_STORE_set_flags(SSL_CTX_get_cert_store(context), X509_V_FLAG_PARTIAL_CHAIN);  // a trusted CA need not be a root
  const int required = settings.client_auth == "require" ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0;
  SSL_CTX_set_verify(context, settings.client_auth == "none" ? SSL_VERIFY_NONE : SSL_VERIFY_PEER | required, nullptr);
  if (!settings.ca.empty() && SSL_CTX_load_verify_file(context, settings.ca.c_str()) != 1)
    TRY(unusable_file("--tls-ca", settings.ca, "one or more PEM certificates"));
  if (!settings.cert.empty()) TRY(load_certificate(context, settings));
  return owner;
}

// Verifies the context's certificate as a peer with the same CAs would: as a server for `host`, or else as a client.
base::Status verify_own(SSL_CTX* context, const TlsSettings& settings, const std::string& host = {}) {
  auto* certificate = SSL_CTX_get0_certificate(context);
  if (certificate == nullptr) return base::fail(base::Code::usage, "a TLS server needs --tls-cert and --tls-key");
  STACK_OF(X509)* chain = nullptr;
  SSL_CTX_get0_chain_certs(context, &chain);
  const std::shared_ptr<X509_STORE_CTX> owner(X509_STORE_CTX_new(), X509_STORE_CTX_free);
  auto* check = owner.get();
  if (check == nullptr || X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(context), certificate, chain) != 1 ||
      X509_STORE_CTX_set_purpose(check, host.empty() ? X509_PURPOSE_SSL_CLIENT : X509_PURPOSE_SSL_SERVER) != 1 ||
      (!host.empty() && !expect_host(X509_STORE_CTX_get0_param(check), host)))
    return unusable_certificate(settings, take_openssl_error());
  if (X509_verify_cert(check) == 1) return base::ok();
  ERR_clear_error();
  return unusable_certificate(
      settings, certificate_problem(X509_STORE_CTX_get_current_cert(check), X509_STORE_CTX_get_error(check), host));
}

base::Result<Tls::Mode> parse_mode(const std::string& text) {
  if (text == "allow") return Tls::Mode::allow;
  if (text == "prefer") return Tls::Mode::prefer;
  if (text == "require" || text.empty()) return Tls::Mode::require;
  return base::fail(base::Code::usage, "--tls-mode must be off, allow, prefer or require, not '" + text + "'");
}

std::optional<int64_t> expiry_of(const X509* certificate) {
  std::tm parts{};
  if (certificate == nullptr || ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &parts) != 1) return std::nullopt;
  return timegm(&parts);
}

}  // namespace

base::Result<std::shared_ptr<Tls>> Tls::load(const TlsSettings& settings) {
  const bool unset = settings.mode.empty() && settings.ca.empty() && settings.cert.empty() && settings.key.empty();
  if (unset || settings.mode == "off") return std::shared_ptr<Tls>();
  TRY_ASSIGN(const auto mode, parse_mode(settings.mode));
  std::shared_ptr<Tls> tls(new Tls(mode, settings.handshake_timeout));
  TRY(tls->reload(settings));
  return tls;
}

base::Status Tls::reload(const TlsSettings& settings) {
  TRY_ASSIGN(auto next, make_context(settings));
  const std::lock_guard lock(mutex_);
  // A client need not trust its own issuer. If it did so far, a certificate that fails now is a mistake.
  if (context_ && verify_own(context_.get(), settings_)) TRY(verify_own(next.get(), settings));
  if (!host_.empty()) TRY(verify_own(next.get(), settings, host_));
  context_ = std::move(next);
  settings_ = settings;
  return base::ok();
}

base::Status Tls::serve_as(const std::string& host) {
  const std::lock_guard lock(mutex_);
  TRY(verify_own(context_.get(), settings_));
  TRY(verify_own(context_.get(), settings_, host));
  host_ = host;
  return base::ok();
}

bool Tls::requires_client_certificate() const {
  const std::lock_guard lock(mutex_);
  return mode_ == Mode::require && settings_.client_auth == "require";
}

bool Tls::has_certificate() const { return SSL_CTX_get0_certificate(context().get()) != nullptr; }

std::optional<int64_t> Tls::expiry() const {
  const auto current = context();
  auto earliest = expiry_of(SSL_CTX_get0_certificate(current.get()));
  STACK_OF(X509)* chain = nullptr;
  if (!earliest || SSL_CTX_get0_chain_certs(current.get(), &chain) != 1) return earliest;
  for (int i = 0; i < sk_X509_num(chain); ++i)
    if (const auto at = expiry_of(sk_X509_value(chain, i)); at && *at < *earliest) earliest = at;
  return earliest;
}

std::optional<int64_t> Tls::ca_expiry() const {
  auto* all = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(context().get()));
  std::optional<int64_t> earliest;
  for (int i = 0; i < sk_X509_num(all); ++i)
    if (const auto at = expiry_of(sk_X509_value(all, i)); at && (!earliest || *at < *earliest)) earliest = at;
  sk_X509_pop_free(all, X509_free);
  return earliest;
}

std::shared_ptr<SSL_CTX> Tls::context() const {
  const std::lock_guard lock(mutex_);
  return context_;
}

void set_default_tls(std::shared_ptr<Tls> tls) { program_tls = std::move(tls); }
const std::shared_ptr<Tls>& default_tls() { return program_tls; }

}  // namespace cantle::io
