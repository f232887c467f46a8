#include "lib/common/io/tls_stream.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include "lib/common/base/check.h"
#include "lib/common/io/address.h"
#include "lib/common/io/certificate.h"

namespace cantle::io {
namespace {

// Explains an alert about our certificate. Null for any other OpenSSL reason code.
const char* refusal_text(int reason) {
  switch (reason - SSL_AD_REASON_OFFSET) {
    case SSL_AD_CERTIFICATE_REQUIRED: return "the peer requires a client certificate; set --tls-cert and --tls-key";
    case SSL_AD_CERTIFICATE_EXPIRED: return "the peer refused our certificate because it has expired; renew it";
    case SSL_AD_UNKNOWN_CA:
      return "the peer refused our certificate because it is not signed by a CA in the peer's --tls-ca";
    case SSL_AD_UNSUPPORTED_CERTIFICATE: return "the peer refused our certificate; check its extended key usage";
    case SSL_AD_BAD_CERTIFICATE:
    case SSL_AD_CERTIFICATE_REVOKED:
    case SSL_AD_CERTIFICATE_UNKNOWN:
    case SSL_AD_DECRYPT_ERROR: return "the peer refused our certificate; check its names, dates and issuer";
    default: return nullptr;
  }
}

// SSL_get_error() reports whatever is in the thread's error queue, including errors of an application's callbacks.
void clear_foreign_errors() {
  if (ERR_peek_error() != 0) ERR_clear_error();
}

}  // namespace

TlsStream::TlsStream(const Tls& tls, std::string host) : ssl_(SSL_new(tls.context().get())), host_(std::move(host)) {
  auto* bio = ssl_ == nullptr ? nullptr : make_bio();
  if (bio == nullptr) return;  // decrypt() reports it
  SSL_set_bio(ssl_, bio, bio);
  SSL_set_app_data(ssl_, this);
  SSL_set_verify(ssl_, host_.empty() ? SSL_get_verify_mode(ssl_) : SSL_VERIFY_PEER, [](int ok, X509_STORE_CTX* check) {
    if (ok == 1) return 1;
    auto* ssl = static_cast<SSL*>(X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx()));
    auto& self = *static_cast<TlsStream*>(SSL_get_app_data(ssl));
    self.certificate_problem_ =
        certificate_problem(X509_STORE_CTX_get_current_cert(check), X509_STORE_CTX_get_error(check), self.host_);
    return 0;
  });
  if (host_.empty()) {
    SSL_set_accept_state(ssl_);
    usable_ = true;
    return;
  }
  SSL_set_connect_state(ssl_);
  usable_ = expect_host(SSL_get0_param(ssl_), host_);
  if (!is_numeric_host(host_)) SSL_set_tlsext_host_name(ssl_, host_.c_str());
}

TlsStream::~TlsStream() { SSL_free(ssl_); }

// Reads from input_ and appends to output_. A memory BIO would add a copy in each direction.
BIO* TlsStream::make_bio() {
  static BIO_METHOD* const method = []() -> BIO_METHOD* {
    auto* m = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "cantle");
    if (m == nullptr) return nullptr;
    BIO_meth_set_read_ex(m, [](BIO* bio, char* data, size_t size, size_t* done) {
      auto& input = static_cast<TlsStream*>(BIO_get_data(bio))->input_;
      *done = input.copy(data, size);
      input.remove_prefix(*done);
      BIO_clear_retry_flags(bio);
      if (*done > 0) return 1;
      BIO_set_retry_read(bio);
      return 0;
    });
    BIO_meth_set_write_ex(m, [](BIO* bio, const char* data, size_t size, size_t* done) {
      static_cast<TlsStream*>(BIO_get_data(bio))->output_.append(data, size);
      *done = size;
      return 1;
    });
    BIO_meth_set_ctrl(m, [](BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH ? 1L : 0L; });
    return m;
  }();
  auto* bio = method == nullptr ? nullptr : BIO_new(method);
  if (bio == nullptr) return nullptr;
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  return bio;
}

base::Result<std::string_view> TlsStream::decrypt(std::string_view input, std::span<char> buffer) {
  if (!usable_) return base::fail(base::Code::unavailable, "cannot set up TLS: " + take_openssl_error());
  clear_foreign_errors();
  input_ = input;
  if (!established_) {
    const int rc = SSL_do_handshake(ssl_);
    established_ = rc == 1;
    if (!established_ && SSL_get_error(ssl_, rc) != SSL_ERROR_WANT_READ) return base::fail(failure());
  }
  // Read-ahead is off, so OpenSSL keeps at most a partial record once the input is used up.
  size_t size = 0;
  while (established_ && !input_.empty() && !peer_closed_) {
    CHECK(size < buffer.size());
    if (size_t n = 0; SSL_read_ex(ssl_, buffer.data() + size, buffer.size() - size, &n) == 1) {
      size += n;
      received_data_ = true;
    } else if (const int error = SSL_get_error(ssl_, 0); error == SSL_ERROR_ZERO_RETURN) {
      peer_closed_ = true;
    } else if (error != SSL_ERROR_WANT_READ) {
      return base::fail(failure());
    }
  }
  input_ = {};
  return std::string_view(buffer.data(), size);
}

base::Status TlsStream::encrypt(std::string_view plaintext) {
  clear_foreign_errors();
  if (bytes_under_key_ >= kTlsRekeyBytes && SSL_is_init_finished(ssl_) == 1) {
    if (SSL_key_update(ssl_, SSL_KEY_UPDATE_NOT_REQUESTED) != 1) return base::fail(failure());
    bytes_under_key_ = 0;
  }
  size_t done = 0;
  if (SSL_write_ex(ssl_, plaintext.data(), plaintext.size(), &done) != 1) return base::fail(failure());
  bytes_under_key_ += done;
  return base::ok();
}

void TlsStream::shutdown() {
  if (SSL_shutdown(ssl_) < 0) ERR_clear_error();
}

std::string TlsStream::peer_name() const {
  const auto* certificate = SSL_get0_peer_certificate(ssl_);
  return certificate == nullptr ? "" : certificate_name(certificate);
}

base::Error TlsStream::failure() {
  const int reason = ERR_GET_REASON(ERR_peek_error());
  auto text = take_openssl_error();
  if (!certificate_problem_.empty()) return {base::Code::unavailable, "the peer's " + certificate_problem_};
  // In TLS 1.3 a client completes its handshake before the server has verified its certificate.
  if (const char* refusal = refusal_text(reason); refusal != nullptr && !received_data_)
    return {base::Code::denied, refusal};
  if (reason == SSL_R_WRONG_VERSION_NUMBER && !established_) text = "the peer does not use TLS; check its --tls-mode";
  if (reason == SSL_R_UNSUPPORTED_PROTOCOL || reason == SSL_R_TLSV1_ALERT_PROTOCOL_VERSION)
    text = "the peer does not support TLS 1.3";
  if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) text = "the peer sent no client certificate";
  return {base::Code::unavailable, text};
}

std::string_view plaintext_refusal(std::string_view request) {
  using namespace std::string_view_literals;
  if (!request.empty() && request[0] >= 'A' && request[0] <= 'Z')
    return "HTTP/1.0 400 Bad Request\r\nContent-Type: text/plain\r\n\r\nThis port requires TLS; use https://\n";
  return "\x15\x03\x03\x00\x02\x02\x0a"sv;  // fatal alert: unexpected_message
}

}  // namespace cantle::io
