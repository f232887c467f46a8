#include "lib/common/model/version.h"

#include <cstring>

#include "lib/common/base/bytes.h"
#include "lib/common/model/shifted_lsn.h"

namespace cantle::model {
namespace {

template <class Int>
void store_be(uint8_t* to, Int value) {
  value = base::load_be<Int>(&value);
  std::memcpy(to, &value, sizeof value);
}

}  // namespace

base::WallMs Version::ms() const { return base::load_be<uint64_t>(bytes.data()) >> 16; }
uint16_t Version::counter() const { return base::load_be<uint16_t>(bytes.data() + 6); }
ServerNumber Version::server() const { return {base::load_be<uint32_t>(bytes.data() + 8)}; }
Incarnation Version::incarnation() const { return {base::load_be<uint64_t>(bytes.data() + 12)}; }

Version Version::make(base::WallMs ms, uint16_t counter, ServerNumber server, Incarnation incarnation) {
  Version v;
  store_be<uint64_t>(v.bytes.data(), ms << 16 | counter);
  store_be(v.bytes.data() + 8, server.value);
  store_be(v.bytes.data() + 12, incarnation.value);
  return v;
}

base::Result<Version> Version::from_bytes(std::string_view raw) {
  if (raw.size() != 20)
    return base::fail(base::Code::invalid, "a version must have 20 bytes, not " + std::to_string(raw.size()));
  Version v;
  std::memcpy(v.bytes.data(), raw.data(), 20);
  return v;
}

Version quorum_version(Epoch epoch, Lsn lsn) {
  Version v;
  store_be(v.bytes.data(), shift_lsn(epoch, lsn).value);
  store_be(v.bytes.data() + 12, epoch.value);
  return v;
}

Epoch quorum_epoch(const Version& version) { return {base::load_be<uint64_t>(version.bytes.data() + 12)}; }
Lsn quorum_lsn(const Version& version) {
  return unshift_lsn(quorum_epoch(version), {base::load_be<uint64_t>(version.bytes.data())});
}

std::string to_string(const Version& version) { return base::to_hex(version.view()); }

}  // namespace cantle::model
