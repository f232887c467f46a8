#include "cmd/partd/state_file.h"

#include <sstream>

#include "lib/common/base/bytes.h"
#include "lib/common/base/integer.h"
#include "lib/common/base/log.h"
#include "lib/common/base/testing.h"

namespace cantle::partd {
namespace {

constexpr std::string_view kPath = "partd";
constexpr size_t kSizeMax = size_t{64} << 20;

// A spare copy. It is never older than the file, because every save first renames it away.
constexpr std::string_view kSparePath = "partd.new";
constexpr std::string_view kCrcKey = "crc: ";  // older builds ignore this line and do not write it

std::string crc_line(std::string_view text) { return std::string(kCrcKey) + std::to_string(base::crc32c(text)) + "\n"; }

bool intact(std::string_view text) {
  const auto at = text.rfind(kCrcKey);
  return at != std::string_view::npos && text.substr(at) == crc_line(text.substr(0, at));
}

base::Status write_with_spare(store::Disk& disk, const std::string& text) {
  TRY(disk.write_whole(kPath, text));
  if (const auto spare = disk.open(kSparePath, store::OpenMode::create)) (void)(*spare)->write(0, text);
  return base::ok();
}

base::Status repair_from_spare(store::Disk& disk, std::string& text) {
  if (auto spare = disk.read_whole(kSparePath, kSizeMax); spare && intact(*spare)) {
    base::log(base::Level::warn, "state-file-repaired");
    text = std::move(*spare);
    return write_with_spare(disk, text);
  }
  if (text.find(kCrcKey) == std::string::npos) return base::ok();
  return base::fail(base::Code::identity,
                    "the file 'partd' in the data directory is damaged; replace the server with `zkctl node replace`");
}

base::Result<uint64_t> parse_count(const std::string& text) {
  if (const auto n = base::leading_integer<uint64_t>(text)) return *n;
  return base::fail(base::Code::identity, "not a number: " + text);
}

base::Status parse_line(StateFile& file, const std::string& line) {
  std::istringstream in(line);
  std::string key, a, b, c;
  in >> key >> a >> b >> c;
  if (key == "instance:") {
    file.instance = a;
  } else if (key == "restored:") {
    file.restored = true;
  } else if (key == "seen:" || key == "quorum-seen:") {
    TRY_ASSIGN(const auto table, model::parse_id<model::TableUuid>(a));
    TRY_ASSIGN(const auto txnseq, parse_count(b));
    (key == "seen:" ? file.seen : file.quorum_seen)[table] = {txnseq};
  } else if (key == "rolled-back:") {
    TRY_ASSIGN(file.rolled_back_ms, parse_count(a));
  } else if (key == "uncompressed:") {
    TRY_ASSIGN(const auto table, model::parse_id<model::TableUuid>(a));
    file.uncompressed.insert(table);
  } else if (key == "recovered:") {
    TRY_ASSIGN(const auto incarnation, parse_count(a));
    TRY_ASSIGN(file.recovered[{incarnation}], parse_count(b));
  } else if (key == "child:") {
    TRY_ASSIGN(const auto child, model::parse_id<model::PartitionId>(a));
    TRY_ASSIGN(const auto parent, model::parse_id<model::PartitionId>(b));
    TRY_ASSIGN(const auto attempt, model::parse_id<model::AttemptId>(c));
    file.children.push_back({child, parent, attempt});
  }
  return base::ok();
}

}  // namespace

base::Result<StateFile> StateFile::load(store::Disk& disk, base::Random& random) {
  StateFile file;
  auto text = disk.read_whole(kPath, kSizeMax);
  if (!text) {
    if (text.error().code != base::Code::not_found)
      return base::fail(std::move(text).error().wrap("the file 'partd' in the data directory"));
    file.instance = to_string(model::Id128<struct InstanceTag>::draw(random));
    TRY(file.save(disk));
    return file;
  }
  if (!intact(*text)) TRY(repair_from_spare(disk, *text));
  std::istringstream lines(*text);
  for (std::string line; std::getline(lines, line);)
    if (auto parsed = parse_line(file, line); !parsed)
      return base::fail(base::Code::identity,
                        "the file 'partd' in the data directory, line '" + line + "': " + parsed.error().text);
  return file;
}

base::Status StateFile::save(store::Disk& disk) const {
  std::string text = "instance: " + instance + "\n";
  for (const auto& [table, txnseq] : seen) text += "seen: " + to_string(table) + " " + to_string(txnseq) + "\n";
  for (const auto& [table, txnseq] : quorum_seen)
    text += "quorum-seen: " + to_string(table) + " " + to_string(txnseq) + "\n";
  for (const auto& c : children)
    text += "child: " + to_string(c.child) + " " + to_string(c.parent) + " " + to_string(c.attempt) + "\n";
  for (const auto& table : uncompressed) text += "uncompressed: " + to_string(table) + "\n";
  for (const auto& [incarnation, end] : recovered)
    text += "recovered: " + to_string(incarnation) + " " + std::to_string(end) + "\n";
  if (restored) text += "restored: yes\n";
  if (rolled_back_ms != 0) text += "rolled-back: " + std::to_string(rolled_back_ms) + "\n";
  CRASH_POINT("state.before_write");
  TRY(write_with_spare(disk, text + crc_line(text)));
  CRASH_POINT("state.after_write");
  return base::ok();
}

}  // namespace cantle::partd
