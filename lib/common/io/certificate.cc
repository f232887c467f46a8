#include "lib/common/io/certificate.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <cstring>
#include <ctime>
#include <vector>

#include "lib/common/base/printable.h"
#include "lib/common/io/address.h"

namespace cantle::io {
namespace {

constexpr size_t kQuotedMax = 256;  // bytes of a certificate's text in a message

std::string utf8_of(const ASN1_STRING* value) {
  unsigned char* bytes = nullptr;
  const int size = ASN1_STRING_to_UTF8(&bytes, value);
  if (size < 0) return {};
  std::string text(reinterpret_cast<const char*>(bytes), size);
  OPENSSL_free(bytes);
  return text;
}

// The last common name is the most specific.
std::string common_name(const X509_NAME* name) {
  std::string text;
  for (int at = -1; (at = X509_NAME_get_index_by_NID(name, NID_commonName, at)) >= 0;)
    text = utf8_of(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, at)));
  return text;
}

std::string for_message(const std::string& text) { return base::printable(text.substr(0, kQuotedMax)); }

std::string valid_hosts(const X509* certificate) {
  std::string list;
  for (const int type : {GEN_DNS, GEN_IPADD})
    for (const auto& name : alternative_names(certificate, type)) list += (list.empty() ? "" : ", ") + name;
  return list.empty() ? "none" : for_message(list);
}

std::string date_of(const ASN1_TIME* time) {
  std::tm parts{};
  char text[32] = "an invalid date";
  if (ASN1_TIME_to_tm(time, &parts) == 1) std::strftime(text, sizeof text, "%F %T UTC", &parts);
  return text;
}

}  // namespace

std::vector<std::string> alternative_names(const X509* certificate, std::optional<int> type) {
  std::vector<std::string> result;
  auto* names = static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr));
  for (int i = 0; i < sk_GENERAL_NAME_num(names); ++i) {
    const auto* name = sk_GENERAL_NAME_value(names, i);
    if ((name->type != GEN_DNS && name->type != GEN_IPADD) || (type && name->type != *type)) continue;
    if (name->type == GEN_DNS) {
      result.push_back(utf8_of(name->d.dNSName));
    } else if (const auto* ip = name->d.iPAddress; ip->length == 4 || ip->length == 16) {
      char text[INET6_ADDRSTRLEN] = "";
      result.emplace_back(inet_ntop(ip->length == 4 ? AF_INET : AF_INET6, ip->data, text, sizeof text));
    }
  }
  GENERAL_NAMES_free(names);
  return result;
}

std::string certificate_name(const X509* certificate) {
  if (auto name = common_name(X509_get_subject_name(certificate)); !name.empty()) return name;
  const auto names = alternative_names(certificate, GEN_DNS);
  return names.empty() ? "" : names.front();
}

std::string certificate_problem(const X509* certificate, int error, const std::string& host) {
  if (certificate == nullptr) return X509_verify_cert_error_string(error);
  const auto subject = "certificate '" + for_message(certificate_name(certificate)) + "' ";
  switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
      return subject + "expired on " + date_of(X509_get0_notAfter(certificate)) + "; renew it";
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return subject + "is not valid before " + date_of(X509_get0_notBefore(certificate)) + "; check the clocks";
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
      return subject + "is not valid for " + host + " (subject alternative names: " + valid_hosts(certificate) +
             "); reissue it or correct the address";
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
      return subject + "is not signed by a trusted CA (issuer: '" +
             for_message(common_name(X509_get_issuer_name(certificate))) + "'); reissue it or add the CA to --tls-ca";
    case X509_V_ERR_INVALID_PURPOSE:
      return subject + "has the wrong key usage; clients need clientAuth, servers need serverAuth and clientAuth";
    default: return subject + "is invalid: " + X509_verify_cert_error_string(error);
  }
}

bool expect_host(X509_VERIFY_PARAM* parameters, const std::string& host) {
  if (is_numeric_host(host)) return X509_VERIFY_PARAM_set1_ip_asc(parameters, host.c_str()) == 1;
  // The common name identifies a user. It must not let that user pass for a host.
  X509_VERIFY_PARAM_set_hostflags(parameters,
                                  X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
  const size_t size = host.size() - (host.ends_with('.') ? 1 : 0);
  return size > 0 && X509_VERIFY_PARAM_set1_host(parameters, host.data(), size) == 1;
}

std::string take_openssl_error() {
  const auto error = ERR_peek_error();
  ERR_clear_error();
  const char* reason = ERR_SYSTEM_ERROR(error) ? std::strerror(ERR_GET_REASON(error)) : ERR_reason_error_string(error);
  return reason != nullptr ? reason : "unknown error";
}

}  // namespace cantle::io
