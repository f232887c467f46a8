// MessagePack, as far as this project speaks it: heads, a Writer and a Reader that allocates nothing.
//
//   std::string out;
//   wire::Writer w(out);
//   w.map(2); w.str("key"); w.bin(key); w.str("lsn"); w.uint(7);
//
//   wire::Reader r(bytes);
//   uint32_t n = 0;
//   if (!r.map(&n)) ...           // false: another type, or cut short; the position does not move
//
// msgpack-c encodes the values, and decodes those that fast_head.h does not. This wrapper adds our limits and keeps
// its templates out of other files.
//
// Invariants
//   * The Writer writes the shortest form. The Reader takes every form, str for bin and bin for str.
//   * A count is at most the bytes that are left, a length never passes the end: nothing can be allocated
//     beyond the size of the input.
#pragma once

#include <bit>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace cantle::wire {

constexpr int kDepthMax = 16;                         // containers in containers
constexpr uint32_t kElementsMax = uint32_t{1} << 17;  // in one array or map

enum class Kind : uint8_t { nil, boolean, uint, sint, real, str, bin, ext, array, map, bad };
std::string_view kind_name(Kind kind);

// The first bytes of a value: all of it for scalars, type and length for the others.
struct Head {
  Kind kind = Kind::bad;
  uint8_t bytes = 0;   // length of the head; 0: more bytes are needed to tell
  uint64_t value = 0;  // boolean, uint; sint as two's complement; real: bits of the double; else length or count
};
// `bytes` = 0 for a head that is cut short; Kind::bad for 0xc1.
Head parse_head(const char* p, size_t left);

class Writer {
 public:
  explicit Writer(std::string& out) : out_(out) {}
  void nil();
  void boolean(bool v);
  void uint(uint64_t v);
  void sint(int64_t v);
  void real(double v);
  void str(std::string_view v);
  void bin(std::string_view v);
  void bin_head(size_t n);
  void array(size_t n);
  void map(size_t n);
  void raw(std::string_view encoded);

 protected:
  void set_buffer(char* buffer, size_t size) {
    begin_ = at_ = buffer;
    end_ = buffer + size;
  }
  void flush();

 private:
  template <class PackHead>
  void write(PackHead pack_head, std::string_view payload = {});
  void append(size_t head_size, std::string_view payload);

  std::string& out_;
  char *begin_ = nullptr, *at_ = nullptr, *end_ = nullptr;
  char head_[9] = {};  // of a value that bypasses the buffer
};

// A faster Writer for several values in a row. The string is incomplete, and must not be changed, until flush().
class BufferedWriter : public Writer {
 public:
  explicit BufferedWriter(std::string& out) : Writer(out) { set_buffer(buffer_, sizeof buffer_); }
  BufferedWriter(const BufferedWriter&) = delete;
  BufferedWriter& operator=(const BufferedWriter&) = delete;
  using Writer::flush;

 private:
  char buffer_[1024];
};

class Reader {
 public:
  explicit Reader(std::string_view bytes) : at_(bytes.data()), end_(bytes.data() + bytes.size()) {}

  bool done() const { return at_ == end_; }
  std::string_view rest() const { return {at_, static_cast<size_t>(end_ - at_)}; }
  Kind peek() const;  // bad at the end or when cut short

  bool nil();
  bool boolean(bool* out);
  bool uint(uint64_t* out);
  bool sint(int64_t* out);           // takes unsigned values that fit
  bool real(double* out);            // takes integers too
  bool text(std::string_view* out);  // str or bin; a view into the input
  bool array(uint32_t* count);
  bool map(uint32_t* count);
  // Passes over one value of any type; false: cut short, 0xc1, or deeper than kDepthMax.
  bool skip(std::string_view* passed = nullptr);

 private:
  const char* at_;
  const char* end_;
};

}  // namespace cantle::wire
