#include "cmd/respgate/transfer/spool.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>

#include "lib/common/daemon/descriptor.h"
#include "lib/common/daemon/text_input.h"

namespace cantle::respgate::transfer {

base::Result<std::unique_ptr<Spool>> Spool::open(const std::string& path) {
  auto spool = std::make_unique<Spool>();
  struct stat file {};
  if (path != "-" && ::stat(path.c_str(), &file) == 0 && S_ISREG(file.st_mode)) {
    spool->fd_ = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
    if (spool->fd_ < 0 || ::fstat(spool->fd_, &file) != 0)
      return base::fail(base::errno_error("cannot open " + path, errno));
    spool->size_ = file.st_size;
    return spool;
  }
  TRY_ASSIGN(auto input, daemon::TextInput::open(path, "binary"));
  while (true) {
    auto bytes = input.read();
    if (!bytes) return base::fail(std::move(bytes).error().wrap(daemon::input_name(path)));
    if (bytes->empty()) return spool;
    TRY(spool->append(*bytes));
  }
}

base::Status Spool::append(std::string_view bytes) {
  const char* variable = std::getenv("TMPDIR");
  const std::string directory = variable != nullptr && *variable != '\0' ? variable : "/var/tmp";
  auto path = directory + "/respgate.XXXXXX";
  if (fd_ < 0) {
    fd_ = ::mkostemp(path.data(), O_CLOEXEC);
    if (fd_ >= 0) ::unlink(path.c_str());
  }
  if (const int error = fd_ < 0 ? errno : daemon::write_fully(fd_, bytes); error != 0)
    return base::fail(base::errno_error("cannot write a temporary file in " + directory + " (set TMPDIR)", error));
  size_ += bytes.size();
  return base::ok();
}

void Spool::clear() {
  if (fd_ >= 0) ::close(std::exchange(fd_, -1));
  size_ = 0;
}

rdb::Input::Source Spool::read() {
  position_ = 0;
  return [this]() -> base::Result<std::string> {
    std::string bytes(std::min(size_ - position_, uint64_t{64} << 10), '\0');
    const auto count = bytes.empty() ? 0 : ::pread(fd_, bytes.data(), bytes.size(), static_cast<off_t>(position_));
    if (count < 0) return base::fail(base::errno_error("cannot read", errno));
    bytes.resize(count);
    position_ += count;
    return bytes;
  };
}

}  // namespace cantle::respgate::transfer
