#include "lib/store/disk/root.h"

#include <cstring>

#include "lib/common/base/bytes.h"
#include "lib/common/base/check.h"
#include "lib/common/base/newer_format.h"
#include "lib/common/base/testing.h"
#include "lib/store/disk/format_field.h"
#include "lib/common/wire/codec.h"

namespace cantle::store {
namespace {

using base::Code;
using base::fail;

// magic u32, crc u32, length u32, then the fields as a MessagePack map, then zeros. The checksum covers
// everything behind it.
constexpr uint32_t kRootMagic = 0x31525443;  // "CTR1"
constexpr size_t kRootHead = 12;
constexpr uint32_t kRootFormat = 1;

struct Fields {
  Root root;
  template <class V>
  void each_field(V&& v) {
    v("generation", root.generation);
    v("server", root.server);
    v("cluster", root.cluster);
    v("incarnation", root.incarnation);
    v("head_segment", root.head.segment);
    v("head_offset", root.head.offset);
    v("head_sequence", root.head.sequence);
    v("applied_segment", root.applied.segment);
    v("applied_offset", root.applied.offset);
    v("applied_sequence", root.applied.sequence);
    v("oldest_segment", root.oldest_segment);
    v("highest", root.highest);
    v("clean", root.clean);
  }
  template <class V>
  void each_field(V&& v) const {
    const_cast<Fields*>(this)->each_field(v);
  }
};

}  // namespace

std::string encode_root(const Root& root) {
  const std::string body = wire::encode(Fields{root});
  CHECK(body.size() + kRootHead <= kRootSlot);
  std::string slot(kRootSlot, '\0');
  const auto length = static_cast<uint32_t>(body.size());
  std::memcpy(slot.data(), &kRootMagic, 4);
  std::memcpy(slot.data() + 8, &length, 4);
  std::memcpy(slot.data() + kRootHead, body.data(), body.size());
  const uint32_t crc = base::crc32c(std::string_view(slot).substr(8));
  std::memcpy(slot.data() + 4, &crc, 4);
  return slot;
}

base::Result<Root> decode_root(std::string_view slot) {
  if (slot.size() != kRootSlot) return fail(Code::corrupt, "superblock: not " + std::to_string(kRootSlot) + " bytes");
  uint32_t magic = 0, crc = 0, length = 0;
  std::memcpy(&magic, slot.data(), 4);
  std::memcpy(&crc, slot.data() + 4, 4);
  std::memcpy(&length, slot.data() + 8, 4);
  if (magic != kRootMagic) return fail(Code::corrupt, "superblock: wrong magic");
  if (crc != base::crc32c(slot.substr(8))) return fail(Code::corrupt, "superblock: wrong checksum");
  if (length > kRootSlot - kRootHead) return fail(Code::corrupt, "superblock: wrong length");
  TRY(check_format_field(slot.substr(kRootHead, length), kRootPath, kRootFormat));
  auto fields = wire::decode<Fields>(slot.substr(kRootHead, length));
  if (!fields) return fail(Code::corrupt, "superblock: " + fields.error().text);
  return std::move(fields->root);
}

base::Result<Roots> Roots::read(Disk& disk) {
  Roots roots;
  auto file = disk.open(kRootPath, OpenMode::read);
  if (!file && file.error().code == Code::not_found) return roots;
  if (!file) return fail(std::move(file).error());
  for (size_t i = 0; i < 2; i++) {
    TRY_ASSIGN(const auto bytes, (*file)->read(i * kRootSlot, kRootSlot));
    auto root = decode_root(bytes);
    if (!root && base::is_newer_format(root.error())) return fail(std::move(root).error());
    if (root && root->generation % 2 == i) roots.slot[i] = std::move(*root);
  }
  return roots;
}

const Root* Roots::newest() const {
  if (!slot[0]) return slot[1] ? &*slot[1] : nullptr;
  if (!slot[1]) return &*slot[0];
  return slot[0]->generation > slot[1]->generation ? &*slot[0] : &*slot[1];
}

const Root* Roots::older() const {
  if (!slot[0] || !slot[1]) return newest();
  return slot[0]->generation > slot[1]->generation ? &*slot[1] : &*slot[0];
}

base::Status write_root(Disk& disk, const Root& root) {
  TRY_ASSIGN(const bool there, disk.exists(kRootPath));
  TRY_ASSIGN(auto file, disk.open(kRootPath, OpenMode::create));
  // Both slots get their room with the first root: on a disk that is full by then the second could not be written
  // (S65).
  TRY_ASSIGN(const auto size, file->size());
  if (size < 2 * kRootSlot) TRY(file->write(size, std::string(2 * kRootSlot - size, '\0')));
  CRASH_POINT("root.before_write");
  TRY(file->write(root.generation % 2 * kRootSlot, encode_root(root)));
  CRASH_POINT("root.before_sync");
  TRY(file->sync());
  CRASH_POINT("root.after_sync");
  if (!there) TRY(disk.sync_dir(kJournalDir));
  return base::ok();
}

}  // namespace cantle::store
