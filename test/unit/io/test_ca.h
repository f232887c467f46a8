// TestCa: a throwaway certificate authority that writes PEM files to a directory.
#pragma once

#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <memory>
#include <string>

#include "lib/common/base/check.h"
#include "lib/common/io/tls.h"

namespace cantle::io {

struct CertificateSpec {
  std::string hosts = "IP:127.0.0.1,DNS:localhost";
  std::string usage = "serverAuth,clientAuth";
  int days = 30;  // negative: expired
};

class TestCa {
 public:
  TestCa(std::string dir, const std::string& name) : dir_(std::move(dir)), own_(generate(name, 60)) {
    extend(own_, NID_basic_constraints, "critical,CA:TRUE");
    path_ = sign_and_save(own_, name).cert;
  }

  TlsSettings issue(const std::string& name, const CertificateSpec& spec = {}) const {
    const auto leaf = generate(name, spec.days);
    if (!spec.hosts.empty()) extend(leaf, NID_subject_alt_name, spec.hosts);
    extend(leaf, NID_ext_key_usage, spec.usage);
    return sign_and_save(leaf, name);
  }
  const std::string& path() const { return path_; }

 private:
  struct Pair {
    std::shared_ptr<EVP_PKEY> key;
    std::shared_ptr<X509> certificate;
  };

  static Pair generate(const std::string& name, int days) {
    Pair pair{{EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"), EVP_PKEY_free}, {X509_new(), X509_free}};
    auto* certificate = pair.certificate.get();
    X509_set_version(certificate, X509_VERSION_3);
    X509_time_adj_ex(X509_getm_notBefore(certificate), -10, 0, nullptr);
    X509_time_adj_ex(X509_getm_notAfter(certificate), days, 0, nullptr);
    X509_set_pubkey(certificate, pair.key.get());
    X509_NAME_add_entry_by_NID(X509_get_subject_name(certificate), NID_commonName, MBSTRING_UTF8,
                               reinterpret_cast<const unsigned char*>(name.c_str()), -1, -1, 0);
    return pair;
  }

  static void extend(const Pair& pair, int id, const std::string& value) {
    auto* extension = X509V3_EXT_conf_nid(nullptr, nullptr, id, value.c_str());
    CHECK(extension != nullptr && X509_add_ext(pair.certificate.get(), extension, -1) == 1);
    X509_EXTENSION_free(extension);
  }

  TlsSettings sign_and_save(const Pair& pair, const std::string& name) const {
    X509_set_issuer_name(pair.certificate.get(), X509_get_subject_name(own_.certificate.get()));
    CHECK(X509_sign(pair.certificate.get(), own_.key.get(), EVP_sha256()) > 0);
    TlsSettings files{.ca = path_, .cert = dir_ + "/" + name + ".pem", .key = dir_ + "/" + name + ".key"};
    const std::shared_ptr<BIO> cert(BIO_new_file(files.cert.c_str(), "w"), BIO_free);
    const std::shared_ptr<BIO> key(BIO_new_file(files.key.c_str(), "w"), BIO_free);
    CHECK(PEM_write_bio_X509(cert.get(), pair.certificate.get()) == 1);
    CHECK(PEM_write_bio_PrivateKey(key.get(), pair.key.get(), nullptr, nullptr, 0, nullptr, nullptr) == 1);
    return files;
  }

  std::string dir_, path_;
  Pair own_;
};

}  // namespace cantle::io
