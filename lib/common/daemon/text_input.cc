#include "lib/common/daemon/text_input.h"

#include <fcntl.h>
#include <iconv.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>
#include <zstd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "lib/common/base/check.h"
#include "lib/common/base/fd.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"
#include "lib/common/daemon/decompress.h"
#include "lib/common/daemon/descriptor.h"

namespace cantle::daemon {
namespace {

using base::Code;
using namespace std::string_view_literals;

constexpr size_t kReadBytes = size_t{64} << 10;
constexpr size_t kEncodingSample = 4096;
constexpr size_t kLineEndingSample = size_t{64} << 10;
constexpr auto kNowhere = std::string::npos;
constexpr std::string_view kGzipMagic = "\x1f\x8b\x08", kZstdMagic = "\x28\xb5\x2f\xfd";

// One decoding step. It pulls bytes from the previous step and can look ahead in them.
class DecodeStage {
 public:
  explicit DecodeStage(TextInput::Source source) : source_(std::move(source)) {}
  DecodeStage(const DecodeStage&) = delete;
  DecodeStage& operator=(const DecodeStage&) = delete;

 protected:
  base::Status pull() {
    if (ended_) return base::ok();
    TRY_ASSIGN(auto bytes, source_());
    ended_ = bytes.empty();
    pending_ = pending_.empty() ? std::move(bytes) : std::move(pending_) + bytes;
    return base::ok();
  }
  // Waits for a newline, `limit` bytes or the end of the input.
  base::Status pull_line(size_t limit) {
    while (!ended_ && pending_.size() < limit && pending_.find('\n') == kNowhere) TRY(pull());
    return base::ok();
  }
  base::Result<std::string> pass_through() {
    if (pending_.empty()) TRY(pull());
    return std::exchange(pending_, {});
  }

  std::string pending_;
  bool ended_ = false;

 private:
  TextInput::Source source_;
};

// Calls zlib and libzstd directly, because the general readers lose data or delay it: libarchive does not verify gzip's
// checksum, Boost.Iostreams accepts a truncated zstd file, and gzip -dc holds back the lines of a slow pipe.
class Decompress : public DecodeStage {
 public:
  using DecodeStage::DecodeStage;
  ~Decompress() { inflateEnd(&gzip_); }

  base::Result<std::string> read() {
    if (!std::exchange(started_, true)) TRY(start());
    if (!zstd_ && gzip_.state == nullptr) return pass_through();
    while (true) {
      std::string out(kReadBytes, '\0');
      TRY_ASSIGN(const size_t size, zstd_ ? unzstd(out) : gunzip(out));
      out.resize(size);
      if (!out.empty()) return out;
      if (!pending_.empty()) continue;
      TRY(pull());
      if (ended_ && in_frame_)
        return base::fail(Code::invalid, zstd_ ? "the zstd data is truncated" : "the gzip data is truncated");
      if (ended_) return out;
    }
  }

 private:
  base::Status start() {
    TRY(pull_line(4));
    if (pending_.starts_with(kGzipMagic)) CHECK(inflateInit2(&gzip_, MAX_WBITS + 16) == Z_OK);
    // pzstd starts with a skippable frame.
    if (pending_.starts_with(kZstdMagic) || pending_.starts_with("\x50\x2a\x4d\x18")) {
      zstd_.reset(ZSTD_createDCtx());
      CHECK(zstd_ != nullptr);
    }
    return base::ok();
  }

  // These two consume some pending bytes, and return how much of `out` they filled.
  base::Result<size_t> gunzip(std::string& out) {
    // Tape and block devices pad the last member with zeros.
    if (!in_frame_) pending_.erase(0, pending_.find_first_not_of('\0'));
    gzip_.next_in = reinterpret_cast<Bytef*>(pending_.data());
    gzip_.avail_in = static_cast<uInt>(pending_.size());
    gzip_.next_out = reinterpret_cast<Bytef*>(out.data());
    gzip_.avail_out = static_cast<uInt>(out.size());
    const int status = inflate(&gzip_, Z_NO_FLUSH);
    if (status != Z_OK && status != Z_STREAM_END && status != Z_BUF_ERROR)
      return base::fail(Code::invalid,
                        std::string("the gzip data is corrupt: ") + (gzip_.msg ? gzip_.msg : zError(status)));
    pending_.erase(0, pending_.size() - gzip_.avail_in);
    if (status == Z_STREAM_END) inflateReset(&gzip_);  // another member may follow
    in_frame_ = gzip_.total_in > 0;
    return out.size() - gzip_.avail_out;
  }

  base::Result<size_t> unzstd(std::string& out) {
    if (pending_.empty() && !in_frame_) return size_t{0};
    ZSTD_inBuffer from{pending_.data(), pending_.size(), 0};
    ZSTD_outBuffer to{out.data(), out.size(), 0};
    const size_t left = ZSTD_decompressStream(zstd_.get(), &to, &from);
    if (ZSTD_isError(left) != 0)
      return base::fail(Code::invalid, std::string("the zstd data is corrupt or needs over 128 MiB of memory: ") +
                                           ZSTD_getErrorName(left));
    pending_.erase(0, from.pos);
    in_frame_ = left != 0;
    return to.pos;
  }

  z_stream gzip_{};
  std::unique_ptr<ZSTD_DCtx, size_t (*)(ZSTD_DCtx*)> zstd_{nullptr, ZSTD_freeDCtx};
  bool started_ = false, in_frame_ = false;
};

base::Status refuse_binary_formats(std::string_view head) {
  static constexpr std::pair<std::string_view, const char*> kSignatures[] = {
      {"\3757zXZ\0"sv, "xz data; pipe it through xzcat"},
      {kGzipMagic, "gzip data that was compressed again; decompress it once first"},
      {kZstdMagic, "zstd data that was compressed again; decompress it once first"},
      {"\x04\x22\x4d\x18", "lz4 data; pipe it through lz4cat"},
      {"PK\x03\x04", "a ZIP archive or a spreadsheet; extract it or export it as CSV"},
      {"\xd0\xcf\x11\xe0", "an Office document; export it as CSV"},
      {"PAR1\x15", "a Parquet file; export it as CSV or JSON"},
      {"SQLite format 3\0"sv, "an SQLite database; export it as CSV or JSON"}};
  for (const auto& [signature, advice] : kSignatures)
    if (head.starts_with(signature)) return base::fail(Code::invalid, std::string("expected text but found ") + advice);
  // This signature is printable and could be a key. After it and a CRC come the high bits of a number below 900,000.
  if (head.starts_with("BZh91AY&SY") && head.size() > 14 && static_cast<unsigned char>(head[14]) < 8)
    return base::fail(Code::invalid, "expected text but found bzip2 data; pipe it through bzcat");
  return base::ok();
}

// Empty: no conversion is needed.
std::string encoding_of_byte_order_mark(std::string_view head) {
  if (head.starts_with("\xff\xfe\0\0"sv)) return "UTF-32LE";
  if (head.starts_with("\0\0\xfe\xff\0\0"sv)) return "UTF-32BE";
  if (head.starts_with("\xff\xfe")) return "UTF-16LE";
  if (head.starts_with("\xfe\xff")) return "UTF-16BE";
  return "";
}

class Transcode : public DecodeStage {
 public:
  Transcode(TextInput::Source source, std::string encoding)
      : DecodeStage(std::move(source)), encoding_(std::move(encoding)) {}

  base::Result<std::string> read() {
    if (!std::exchange(started_, true)) TRY(start());
    if (!converter_) return pass_through();
    while (true) {
      std::string out(kReadBytes, '\0');
      char *from = pending_.data(), *to = out.data();
      size_t from_left = pending_.size(), to_left = out.size();
      // A null input flushes the character that some encodings hold back for combining marks.
      char** input = ended_ && pending_.empty() ? nullptr : &from;
      const bool invalid = iconv(converter_.get(), input, &from_left, &to, &to_left) == SIZE_MAX && errno == EILSEQ;
      pending_.erase(0, pending_.size() - from_left);
      out.resize(out.size() - to_left);
      line_ += std::count(out.begin(), out.end(), '\n');
      if (!out.empty() || input == nullptr) return out;
      if (invalid || ended_)
        return base::fail(Code::invalid, "line " + std::to_string(line_) + ": not valid " + encoding_ +
                                             "; the input is truncated or has a different encoding");
      TRY(pull());
    }
  }

 private:
  base::Status start() {
    TRY(pull_line(kEncodingSample));
    TRY(refuse_binary_formats(pending_));
    if (encoding_.empty()) encoding_ = encoding_of_byte_order_mark(pending_);
    if (encoding_.empty()) return base::ok();
    iconv_t converter = iconv_open("UTF-8", encoding_.c_str());
    if (reinterpret_cast<intptr_t>(converter) == -1)
      return base::fail(Code::usage, "unknown encoding " + base::excerpt(encoding_) + "; iconv -l lists the names");
    converter_.reset(converter);
    return base::ok();
  }

  std::string encoding_;
  std::unique_ptr<void, int (*)(iconv_t)> converter_{nullptr, iconv_close};
  bool started_ = false;
  uint64_t line_ = 1;
};

// True if the text starts with two characters whose bytes alternate with NUL, as ASCII does in UTF-16.
bool starts_like_utf16(std::string_view text) {
  const auto ascii_at = [&](size_t i) { return text[i] >= ' ' && text[i] <= '~' && text[i ^ 1] == '\0'; };
  return text.size() >= 4 && ((ascii_at(0) && ascii_at(2)) || (ascii_at(1) && ascii_at(3)));
}

// A lone CR is a line ending only if the start of the input has no LF. Otherwise it is data.
class NormalizeLines : public DecodeStage {
 public:
  NormalizeLines(TextInput::Source source, std::shared_ptr<TextInput::State> state)
      : DecodeStage(std::move(source)), state_(std::move(state)) {}

  base::Result<std::string> read() {
    if (!std::exchange(started_, true)) {
      TRY(pull_line(kLineEndingSample));
      state_->cr_ends_lines = pending_.find('\n') >= kLineEndingSample && pending_.find('\r') < kLineEndingSample - 1;
      if (pending_.starts_with("\xef\xbb\xbf")) pending_.erase(0, 3);
      // A reader that splits lines itself knows whether its format allows NUL, and has an --encoding flag to name.
      if (!state_->keep_line_endings && starts_like_utf16(pending_))
        return base::fail(Code::invalid, "the input looks like UTF-16 without a byte order mark; save it as UTF-8");
    }
    if (state_->keep_line_endings) return pass_through();
    while (!ended_ && (pending_.empty() || pending_ == "\r")) TRY(pull());
    std::string text = std::exchange(pending_, {});
    if (text.find('\r') == kNowhere) return text;
    if (text.back() == '\r' && ended_) text += '\n';
    if (text.back() == '\r') pending_.push_back('\r');  // wait for the byte after it
    size_t used = 0;
    for (size_t i = 0; i + pending_.size() < text.size(); ++i) {
      if (text[i] == '\r' && text[i + 1] == '\n') continue;
      text[used++] = text[i] == '\r' && state_->cr_ends_lines ? '\n' : text[i];
    }
    text.resize(used);
    return text;
  }

 private:
  std::shared_ptr<TextInput::State> state_;
  bool started_ = false;
};

class ReadDescriptor {
 public:
  ReadDescriptor(int fd, TextInput::BeforeRead before_read) : fd_(fd), before_read_(std::move(before_read)) {}

  base::Result<std::string> read() {
    std::string bytes(kReadBytes, '\0');
    while (true) {
      if (before_read_) TRY(before_read_(fd_.get()));
      act_until_ready(fd_.get(), POLLIN);
      if (const auto n = ::read(fd_.get(), bytes.data(), bytes.size()); n >= 0) {
        bytes.resize(static_cast<size_t>(n));
        return bytes;
      }
      if (errno != EINTR && errno != EAGAIN) return base::fail(base::errno_error("cannot read", errno));
      pollfd readable{fd_.get(), POLLIN, 0};
      if (!before_read_) ::poll(&readable, 1, -1);
    }
  }

 private:
  base::Fd fd_;
  TextInput::BeforeRead before_read_;
};

template <class Stage, class... Arguments>
TextInput::Source make_stage(Arguments... arguments) {
  return [stage = std::make_shared<Stage>(std::move(arguments)...)] { return stage->read(); };
}

}  // namespace

TextInput::Source decompressed(TextInput::Source source) { return make_stage<Decompress>(std::move(source)); }

TextInput::TextInput(Source source, const std::string& encoding) {
  text_ = [source = std::move(source), state = state_] {
    auto bytes = source();
    if (bytes) state->bytes_read += bytes->size();
    return bytes;
  };
  if (encoding != "binary")
    text_ = make_stage<NormalizeLines>(make_stage<Transcode>(decompressed(text_), encoding), state_);
}

base::Result<TextInput> TextInput::open(const std::string& path, const std::string& encoding, BeforeRead before_read) {
  const int fd = path == "-" ? ::fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0) : ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0 && errno == ENOENT) return base::fail(Code::not_found, "file " + input_name(path) + " does not exist");
  if (fd < 0) return base::fail(base::errno_error("cannot open " + input_name(path), errno));
  TextInput input(make_stage<ReadDescriptor>(fd, std::move(before_read)), encoding);
  struct stat file {};
  if (::fstat(fd, &file) == 0 && S_ISREG(file.st_mode)) input.size_ = static_cast<uint64_t>(file.st_size);
  return input;
}

base::Result<std::string> TextInput::read_all(size_t bytes_max) {
  std::string all;
  while (true) {
    TRY_ASSIGN(const auto text, read());
    if (text.empty()) return all;
    if (all.size() + text.size() > bytes_max)
      return base::fail(Code::too_large, "the input exceeds the limit of " + std::to_string(bytes_max) + " bytes");
    all += text;
  }
}

std::string input_name(const std::string& path) { return path == "-" ? "stdin" : base::printable(path); }

base::Result<std::string> read_text(const std::string& path, size_t bytes_max) {
  TRY_ASSIGN(auto input, TextInput::open(path));
  auto text = input.read_all(bytes_max);
  if (!text) return base::fail(std::move(text).error().wrap(input_name(path)));
  return text;
}

base::Status read_lines(const std::string& path, size_t line_bytes_max,
                        const std::function<base::Status(std::string_view)>& each) {
  TRY_ASSIGN(auto input, TextInput::open(path));
  uint64_t number = 1;
  const auto at_line = [&](base::Error error) {
    return base::fail(std::move(error).wrap(input_name(path) + ": line " + std::to_string(number)));
  };
  std::string pending;
  for (bool ended = false; !ended;) {
    auto text = input.read();
    if (!text) return base::fail(std::move(text).error().wrap(input_name(path)));
    ended = text->empty();
    pending += ended ? "\n" : *text;
    std::string_view rest = pending;
    for (;; ++number) {
      const auto line = rest.substr(0, rest.find('\n'));
      if (line.size() > line_bytes_max)
        return at_line({Code::too_large, "the line exceeds the limit of " + std::to_string(line_bytes_max) + " bytes"});
      if (line.size() == rest.size()) break;
      if (const auto status = base::trim_blanks(line).empty() ? base::ok() : each(line); !status)
        return at_line(status.error());
      rest.remove_prefix(line.size() + 1);
    }
    pending.erase(0, pending.size() - rest.size());
  }
  return base::ok();
}

}  // namespace cantle::daemon
