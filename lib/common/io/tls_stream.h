// TlsStream: the TLS state of one connection. It transforms bytes and does no I/O. Internal to lib/common/io.
//
// Every call may append to output(), which the owner sends and clears. After an error, output() holds the alert for
// the peer and no other call is allowed. Errors: denied if the peer refused our certificate, otherwise unavailable.
#pragma once

#include <openssl/types.h>

#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"
#include "lib/common/io/tls.h"

namespace cantle::io {

constexpr char kTlsHandshakeRecord = 0x16;  // the first byte that a TLS client sends
// Far below the safe limit for one AES-GCM key (RFC 8446, section 5.5), which OpenSSL 3.0 does not enforce.
constexpr uint64_t kTlsRekeyBytes = uint64_t{256} << 20;

class TlsStream {
 public:
  // The client side of a connection to `host`, or the server side if `host` is empty.
  TlsStream(const Tls& tls, std::string host);
  ~TlsStream();
  TlsStream(const TlsStream&) = delete;
  TlsStream& operator=(const TlsStream&) = delete;

  // Consumes all of `input` and returns the plaintext, in `buffer`. The buffer must be one record larger than the
  // input. A client starts its handshake with an empty input.
  base::Result<std::string_view> decrypt(std::string_view input, std::span<char> buffer);
  base::Status encrypt(std::string_view plaintext);  // once established
  void shutdown();                                   // likewise
  std::string& output() { return output_; }

  bool established() const { return established_; }
  bool peer_closed() const { return peer_closed_; }
  std::string peer_name() const;

 private:
  BIO* make_bio();
  base::Error failure();

  SSL* ssl_;
  std::string host_;
  std::string_view input_;
  std::string output_;
  std::string certificate_problem_;
  uint64_t bytes_under_key_ = 0;
  bool usable_ = false, established_ = false, peer_closed_ = false, received_data_ = false;
};

// What to answer a client that sent `request` in plaintext where TLS is required.
std::string_view plaintext_refusal(std::string_view request);

}  // namespace cantle::io
