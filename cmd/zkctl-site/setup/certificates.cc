#include "cmd/zkctl-site/setup/certificates.h"

#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <ctime>
#include <filesystem>
#include <memory>

#include "lib/common/base/printable.h"
#include "lib/common/base/random.h"
#include "lib/common/daemon/output_file.h"
#include "lib/common/daemon/text_input.h"
#include "lib/common/io/address.h"
#include "lib/common/io/certificate.h"
#include "lib/common/model/ids.h"

namespace cantle::zkctl::setup {
namespace {

using base::Code;
using base::fail;
using Key = std::shared_ptr<EVP_PKEY>;
using Certificate = std::shared_ptr<X509>;
using Extensions = std::vector<std::pair<int, std::string>>;  // by NID, in the syntax of x509v3_config(5)

constexpr size_t kPemBytesMax = size_t{1} << 20;
constexpr long kBackdateSeconds = 3600;  // for hosts whose clocks are behind

struct KeyPair {
  Certificate certificate{};
  Key key{};
};

base::Status check_openssl(bool succeeded, const std::string& what) {
  return succeeded ? base::ok() : fail(Code::invalid, what + ": " + io::take_openssl_error());
}

template <class T, class Read>
base::Result<std::shared_ptr<T>> read_pem(const std::string& path, Read read, void (*release)(T*)) {
  TRY_ASSIGN(const auto text, daemon::read_text(path, kPemBytesMax));
  const std::shared_ptr<BIO> in(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())), BIO_free);
  pem_password_cb* no_prompt = [](char*, int, int, void*) { return 0; };
  std::shared_ptr<T> object(read(in.get(), nullptr, no_prompt, nullptr), release);
  TRY(check_openssl(object != nullptr, "cannot read " + path + " as unencrypted PEM"));
  return object;
}

base::Result<Certificate> read_certificate(const std::string& path) {
  return read_pem(path, PEM_read_bio_X509, X509_free);
}

template <class Write>
base::Status write_pem(const std::string& path, unsigned mode, const Write& write) {
  const std::shared_ptr<BIO> out(BIO_new(BIO_s_mem()), BIO_free);
  TRY(check_openssl(out && write(out.get()) == 1, "cannot encode " + path));
  char* data = nullptr;
  const auto size = static_cast<size_t>(BIO_get_mem_data(out.get(), &data));
  return daemon::replace_file(path, {data, size}, mode);
}

base::Status write_certificate(const std::string& path, const Certificate& certificate) {
  return write_pem(path, 0644, [&](BIO* out) { return PEM_write_bio_X509(out, certificate.get()); });
}

base::Status write_pair(const CertificateDirectory& directory, const std::string& name, const KeyPair& pair) {
  TRY(write_pem(directory.key_path(name), 0600, [&](BIO* out) {
    return PEM_write_bio_PrivateKey(out, pair.key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  }));
  auto written = write_certificate(directory.certificate_path(name), pair.certificate);
  if (!written) ::unlink(directory.key_path(name).c_str());
  return written;
}

base::Result<KeyPair> read_ca(const CertificateDirectory& directory) {
  const auto path = directory.certificate_path(kCaName);
  if (!directory.has(kCaName))
    return fail(Code::not_found, path + " does not exist; check --dir, or create the CA with zkctl cert ca");
  KeyPair ca;
  TRY_ASSIGN(ca.certificate, read_certificate(path));
  TRY_ASSIGN(ca.key, read_pem(directory.key_path(kCaName), PEM_read_bio_PrivateKey, EVP_PKEY_free));
  TRY(check_openssl(X509_check_private_key(ca.certificate.get(), ca.key.get()) == 1, path + " does not match its key"));
  if (X509_check_ca(ca.certificate.get()) == 0) return fail(Code::invalid, path + " is not a CA certificate");
  return ca;
}

// Without an issuer, the certificate is its own.
base::Result<KeyPair> new_pair(const std::string& common_name, X509* issuer, const Extensions& extensions) {
  const KeyPair pair{Certificate(X509_new(), X509_free),
                     Key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"), EVP_PKEY_free)};
  auto* certificate = pair.certificate.get();
  if (issuer == nullptr) issuer = certificate;
  const auto* name = reinterpret_cast<const unsigned char*>(common_name.c_str());
  TRY(check_openssl(
      certificate != nullptr && pair.key && X509_set_version(certificate, X509_VERSION_3) == 1 &&
          X509_set_pubkey(certificate, pair.key.get()) == 1 &&
          X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "CN", MBSTRING_UTF8, name, -1, -1, 0) == 1 &&
          X509_set_issuer_name(certificate, X509_get_subject_name(issuer)) == 1,
      "cannot create a certificate"));
  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  for (const auto& [nid, value] : extensions) {
    const std::shared_ptr<X509_EXTENSION> extension(X509V3_EXT_conf_nid(nullptr, &context, nid, value.c_str()),
                                                    X509_EXTENSION_free);
    TRY(check_openssl(extension && X509_add_ext(certificate, extension.get(), -1) == 1, "cannot add " + value));
  }
  return pair;
}

// Gives the certificate a new serial number and validity period.
base::Status sign(const Certificate& certificate, const KeyPair& ca, base::Duration validity) {
  auto* signed_one = certificate.get();
  const std::shared_ptr<BIGNUM> serial(BN_new(), BN_free);
  TRY(check_openssl(serial && BN_rand(serial.get(), 127, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
                        BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(signed_one)) != nullptr &&
                        X509_gmtime_adj(X509_getm_notBefore(signed_one), -kBackdateSeconds) != nullptr &&
                        X509_gmtime_adj(X509_getm_notAfter(signed_one), validity / std::chrono::seconds(1)) != nullptr,
                    "cannot date the certificate"));
  const auto* limit = X509_get0_notAfter(ca.certificate.get());
  if (certificate != ca.certificate && X509_cmp_current_time(limit) <= 0)
    return fail(Code::invalid, "the CA has expired; check the clock, or run zkctl cert renew ca");
  if (ASN1_TIME_compare(X509_get0_notAfter(signed_one), limit) > 0) X509_set1_notAfter(signed_one, limit);
  return check_openssl(X509_sign(signed_one, ca.key.get(), EVP_sha256()) > 0, "cannot sign the certificate");
}

base::Result<std::string> alternative_names(const std::vector<std::string>& hosts) {
  std::string names;
  for (const auto& host : hosts) {
    TRY(validate_host(host));
    names.append(names.empty() ? "" : ",").append(io::is_numeric_host(host) ? "IP:" : "DNS:").append(host);
  }
  return names;
}

base::Status add_hosts(const Certificate& certificate, const std::vector<std::string>& more) {
  auto hosts = io::alternative_names(certificate.get());
  hosts.insert(hosts.end(), more.begin(), more.end());
  TRY_ASSIGN(const auto names, alternative_names(hosts));
  const std::shared_ptr<X509_EXTENSION> extension(
      X509V3_EXT_conf_nid(nullptr, nullptr, NID_subject_alt_name, names.c_str()), X509_EXTENSION_free);
  X509_EXTENSION_free(
      X509_delete_ext(certificate.get(), X509_get_ext_by_NID(certificate.get(), NID_subject_alt_name, -1)));
  return check_openssl(extension && X509_add_ext(certificate.get(), extension.get(), -1) == 1, "cannot add " + names);
}

base::Status validate_certificate_name(const std::string& name) {
  if (model::validate_server_id(name)) return base::ok();
  return fail(Code::usage, "a certificate's name must match [a-z0-9][a-z0-9_.-]{0,62}, not " + base::excerpt(name));
}

}  // namespace

base::Status validate_host(const std::string& host) {
  const auto allowed = [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '.'; };
  const bool is_name = !host.empty() && host.size() <= 253 && std::ranges::all_of(host, allowed) &&
                       host.front() != '-' && ("." + host + ".").find("..") == std::string::npos;
  if (is_name || io::is_numeric_host(host)) return base::ok();
  return fail(Code::usage, base::excerpt(host) + " is not a host name or an IP address; give it without a port");
}

bool CertificateDirectory::has(const std::string& name) const {
  return ::access(certificate_path(name).c_str(), F_OK) == 0;
}

base::Status CertificateDirectory::check_unused(const std::string& name) const {
  if (has(name))
    return fail(Code::exists, certificate_path(name) + " already exists; extend it with zkctl cert renew " + name);
  if (::access(key_path(name).c_str(), F_OK) == 0)
    return fail(Code::exists, key_path(name) + " already exists; move it away to create a new key");
  return base::ok();
}

base::Result<CertificateInfo> CertificateDirectory::inspect(const std::string& name) const {
  TRY_ASSIGN(const auto certificate, read_certificate(certificate_path(name)));
  std::tm expiry{};
  TRY(check_openssl(ASN1_TIME_to_tm(X509_get0_notAfter(certificate.get()), &expiry) == 1, certificate_path(name)));
  return CertificateInfo{name, X509_check_ca(certificate.get()) != 0, io::alternative_names(certificate.get()),
                         ::timegm(&expiry)};
}

base::Result<bool> CertificateDirectory::covers(const std::string& name, const std::string& host) const {
  TRY_ASSIGN(const auto certificate, read_certificate(certificate_path(name)));
  if (io::is_numeric_host(host)) return X509_check_ip_asc(certificate.get(), host.c_str(), 0) == 1;
  return X509_check_host(certificate.get(), host.data(), host.size(), 0, nullptr) == 1;
}

base::Result<std::vector<CertificateInfo>> CertificateDirectory::list() const {
  std::vector<CertificateInfo> all;
  std::error_code error;
  for (std::filesystem::directory_iterator it(path_, error), end; !error && it != end; it.increment(error)) {
    if (it->path().extension() != ".pem") continue;
    TRY_ASSIGN(all.emplace_back(), inspect(it->path().stem()));
  }
  if (error) return fail(base::errno_error("cannot list " + path_, error.value()));
  std::ranges::sort(all, {}, &CertificateInfo::name);
  return all;
}

base::Status CertificateDirectory::create_ca(const std::string& cluster, base::Duration validity) const {
  if (::mkdir(path_.c_str(), 0700) != 0 && errno != EEXIST)
    return fail(base::errno_error("cannot create " + path_, errno));
  TRY(check_unused(kCaName));
  // ZooKeeper keeps one trusted certificate per name, and a recovered site trusts its old and its new CA for a while.
  base::SystemRandom random;
  const auto name = cluster.substr(0, 48) + " CA " + to_string(model::ClusterUuid::draw(random)).substr(0, 12);
  TRY_ASSIGN(const auto ca, new_pair(name, nullptr,
                                     {{NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
                                      {NID_key_usage, "critical,keyCertSign"},
                                      {NID_subject_key_identifier, "hash"}}));
  TRY(sign(ca.certificate, ca, validity));
  return write_pair(*this, kCaName, ca);
}

base::Status CertificateDirectory::issue(const std::string& name, const std::vector<std::string>& hosts,
                                         base::Duration validity) const {
  TRY(validate_certificate_name(name));
  TRY_ASSIGN(const auto names, alternative_names(hosts));
  TRY_ASSIGN(const auto ca, read_ca(*this));
  TRY(check_unused(name));
  Extensions extensions{{NID_basic_constraints, "critical,CA:FALSE"},
                        {NID_key_usage, "critical,digitalSignature"},
                        {NID_ext_key_usage, hosts.empty() ? "clientAuth" : "serverAuth,clientAuth"},
                        {NID_subject_key_identifier, "hash"},
                        {NID_authority_key_identifier, "keyid"}};
  if (!hosts.empty()) extensions.emplace_back(NID_subject_alt_name, names);
  TRY_ASSIGN(const auto pair, new_pair(name, ca.certificate.get(), extensions));
  TRY(sign(pair.certificate, ca, validity));
  return write_pair(*this, name, pair);
}

base::Status CertificateDirectory::renew(const std::string& name, base::Duration validity,
                                         const std::vector<std::string>& more_hosts) const {
  TRY(validate_certificate_name(name));
  TRY_ASSIGN(const auto ca, read_ca(*this));
  const auto path = certificate_path(name);
  TRY_ASSIGN(const auto text, daemon::read_text(path, kPemBytesMax));
  if (text.find("-----BEGIN") != text.rfind("-----BEGIN"))
    return fail(Code::invalid, path + " holds more than one certificate or key, which renewing would drop; split it");
  TRY_ASSIGN(const auto certificate, name == kCaName ? ca.certificate : read_certificate(path));
  if (X509_verify(certificate.get(), X509_get0_pubkey(ca.certificate.get())) != 1)
    return fail(Code::invalid, path + " was issued by another CA; move it and its key away, and issue a new one");
  if (!more_hosts.empty()) TRY(add_hosts(certificate, more_hosts));
  TRY(sign(certificate, ca, validity));
  return write_certificate(path, certificate);
}

}  // namespace cantle::zkctl::setup
