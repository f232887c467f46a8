// Names and error texts for X.509 certificates.
#pragma once

#include <openssl/types.h>

#include <optional>
#include <string>
#include <vector>

namespace cantle::io {

// See Credentials::name.
std::string certificate_name(const X509* certificate);
// The DNS names and IP addresses among the subject alternative names, or only those of `type`: GEN_DNS or GEN_IPADD.
std::vector<std::string> alternative_names(const X509* certificate, std::optional<int> type = std::nullopt);
// Explains an X509_V_ERR_* code: "certificate 'p1' expired on ...". `host` is the name that was expected, if any.
std::string certificate_problem(const X509* certificate, int error, const std::string& host);
// Makes verification require `host`, a name or an IP address, among the subject alternative names.
bool expect_host(X509_VERIFY_PARAM* parameters, const std::string& host);
// The reason for this thread's first queued OpenSSL error. Clears the queue.
std::string take_openssl_error();

}  // namespace cantle::io
