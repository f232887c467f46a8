#include "lib/control/changes/data_file.h"

#include <zstd.h>

#include "lib/common/base/bytes.h"
#include "lib/common/base/check.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/far_expiry.h"
#include "lib/common/wire/msgpack.h"

namespace cantle::backup {
namespace {

// A block header is a skippable zstd frame, so that zstd(1) can decompress the whole file.
constexpr std::string_view kBlockMagic("\x50\x2a\x4d\x18\x08\0\0\0", 8);
constexpr size_t kBlockHeaderBytes = 16;
constexpr int kCompressionLevel = 1;

}  // namespace

std::string pack_block(std::string_view records, DataSummary& file) {
  thread_local const std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> context(ZSTD_createCCtx(), ZSTD_freeCCtx);
  CHECK(context != nullptr);
  ZSTD_CCtx_setParameter(context.get(), ZSTD_c_compressionLevel, kCompressionLevel);
  ZSTD_CCtx_setParameter(context.get(), ZSTD_c_checksumFlag, 1);
  std::string frame(ZSTD_compressBound(records.size()), '\0');
  const size_t size = ZSTD_compress2(context.get(), frame.data(), frame.size(), records.data(), records.size());
  CHECK(ZSTD_isError(size) == 0);
  frame.resize(size);
  file = {file.bytes + kBlockHeaderBytes + size, base::crc32c(frame, file.crc)};
  std::string header(kBlockMagic);
  base::put_u32_be(header, static_cast<uint32_t>(size));
  base::put_u32_be(header, file.crc);
  return header + frame;
}

bool outranks(const Record& a, const Record& b) {
  return !b.version.none() && std::pair(a.version, !a.value) > std::pair(b.version, !b.value);
}

base::Status DataWriter::add(const Record& record) {
  wire::Writer out(block_);
  const uint32_t fields = !record.version.none() ? 4 : record.expires_ms != 0 ? 3 : 2;
  out.array(fields);
  out.bin(record.key);
  record.value ? out.bin(*record.value) : out.nil();
  if (fields > 2) out.uint(record.expires_ms);
  if (fields > 3) out.bin(record.version.view());
  return block_.size() < kBlockTarget ? base::ok() : flush();
}

base::Status DataWriter::flush() {
  if (block_.empty()) return base::ok();
  const auto offset = written_.bytes;
  TRY(write_(offset, pack_block(block_, written_)));
  block_.clear();
  return base::ok();
}

base::Status DataReader::next() {
  if (!rest_.empty()) return decode();
  if (consumed_.bytes < expected_.bytes) return next_block();
  record_ = {};
  TRY_ASSIGN(const auto extra, read_(consumed_.bytes, 1));
  return consumed_ == expected_ && extra.empty() ? base::ok() : damaged("it does not match its manifest");
}

base::Status DataReader::next_block() {
  TRY_ASSIGN(const auto header, read_(consumed_.bytes, kBlockHeaderBytes));
  if (header.size() < kBlockHeaderBytes) return damaged("it is truncated");
  const size_t size = base::get_u32_be(&header[8]);
  const uint32_t crc = base::get_u32_be(&header[12]);
  if (!header.starts_with(kBlockMagic) || size > ZSTD_compressBound(kBlockBytesMax))
    return damaged("invalid block header");
  TRY_ASSIGN(const auto frame, read_(consumed_.bytes + kBlockHeaderBytes, size));
  if (frame.size() < size) return damaged("it is truncated");
  if (base::crc32c(frame, consumed_.crc) != crc) return damaged("checksum mismatch");
  const auto plain_size = ZSTD_getFrameContentSize(frame.data(), size);  // error values are above the limit
  if (plain_size > kBlockBytesMax) return damaged("invalid block size");
  auto plain = std::make_shared<std::string>(plain_size, '\0');
  if (ZSTD_decompress(plain->data(), plain->size(), frame.data(), size) != plain->size())
    return damaged("a block cannot be decompressed");
  rest_ = *plain;
  TRY(decode());  // needs the last key of the old block
  block_ = std::move(plain);
  consumed_ = {consumed_.bytes + kBlockHeaderBytes + size, crc};
  return base::ok();
}

base::Status DataReader::decode() {
  wire::Reader in(rest_);
  Record record;
  uint32_t fields = 0;
  if (!in.array(&fields) || fields < 2 || !in.text(&record.key) || !(in.nil() || in.text(&record.value.emplace())))
    return damaged("invalid record");
  if (fields > 2 && (!in.uint(&record.expires_ms) || record.expires_ms > model::kFarExpiresMaxMs))
    return damaged("invalid expiry time");
  // A field that must not be ignored is announced in the manifest.
  for (uint32_t field = 3; field < fields; field++) {
    std::string_view version;
    if (auto ahead = in; field == 3 && ahead.text(&version))
      record.version = model::Version::from_bytes(version).value_or(model::Version{});
    if (!in.skip()) return damaged("invalid record field");
  }
  if (record.key <= record_.key) return damaged("keys are out of order");
  if (record.key.size() > model::kRoutingKeyMax || record.value.value_or("").size() > model::kValueMax)
    return damaged("a record is too large");
  record_ = record;
  rest_ = in.rest();
  return base::ok();
}

base::Status DataReader::damaged(const std::string& what) const {
  return base::fail(base::Code::corrupt,
                    name_ + " is damaged near byte " + std::to_string(consumed_.bytes) + ": " + what);
}

}  // namespace cantle::backup
