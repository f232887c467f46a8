#include "cmd/zkctl-site/setup/history.h"

#include <absl/strings/str_split.h>

#include <filesystem>

#include "lib/common/daemon/text_input.h"
#include "lib/common/model/access/policy.h"
#include "lib/common/wire/codec.h"

namespace cantle::zkctl::setup {
namespace {

constexpr const char *kRevisionsFile = "revisions", *kUndoFile = "undo";
constexpr size_t kSnapshotsMax = 10, kUndoBytesMax = size_t{1} << 30;

using Snapshots = std::vector<Snapshot>;  // oldest first

base::Result<std::string> read_bytes(const std::string& path) {
  TRY_ASSIGN(auto input, daemon::TextInput::open(path, "binary"));
  return input.read_all(kUndoBytesMax);
}

base::Status add_to_snapshot(const Site& site, const std::string& name, Snapshot& snapshot) {
  std::error_code error;
  if (std::filesystem::is_regular_file(site.path(name), error)) {
    TRY_ASSIGN(snapshot[name], read_bytes(site.path(name)));
  } else if (std::filesystem::is_directory(site.path(name), error)) {
    TRY_ASSIGN(const auto children, site.list(name));
    for (const auto& child : children) TRY(add_to_snapshot(site, name + "/" + child, snapshot));
  }
  return base::ok();
}

// admin.conf names the directory, so it differs between copies.
bool same_files(Snapshot a, Snapshot b) {
  a.erase("admin.conf");
  b.erase("admin.conf");
  return a == b;
}

base::Result<Snapshots> read_snapshots(const Site& site) {
  if (!site.has(kUndoFile)) return Snapshots();
  TRY_ASSIGN(const auto bytes, read_bytes(site.path(kUndoFile)));
  auto snapshots = wire::decode<Snapshots>(bytes);
  return snapshots ? snapshots : base::fail(base::Code::corrupt, site.path(kUndoFile) + " is damaged; delete it");
}

base::Status write_snapshots(const Site& site, const Snapshots& snapshots) {
  return site.write(kUndoFile, wire::encode(snapshots));
}

base::Status restore_snapshot(const Site& site, const Snapshot& present, const Snapshot& snapshot) {
  for (const auto& [name, text] : snapshot) {
    for (size_t end = name.find('/'); end != std::string::npos; end = name.find('/', end + 1))
      TRY(site.make_directory(name.substr(0, end)));
    if (!present.contains(name) || present.at(name) != text) TRY(site.write(name, text));
  }
  for (const auto& [name, text] : present) {
    if (snapshot.contains(name)) continue;
    TRY(site.remove(name));
    std::error_code not_empty;
    const auto parent = std::filesystem::path(site.path(name)).parent_path();
    if (!std::filesystem::is_symlink(parent, not_empty)) std::filesystem::remove(parent, not_empty);
  }
  return base::ok();
}

}  // namespace

// The CA's key never changes, and the operator may want to keep it elsewhere.
base::Result<Snapshot> take_snapshot(const Site& site) {
  Snapshot snapshot;
  for (const char* name : {"plan", "roles.conf", "admin.conf", "admin.token", "zk.auth", "zk-admin.auth",
                           "zk-peers.auth", "certs", "hosts", "apps", "mirror", "prometheus"})
    TRY(add_to_snapshot(site, name, snapshot));
  snapshot.erase("certs/ca.key");
  return snapshot;
}

base::Result<deploy::Revisions> read_revisions(const Site& site) {
  TRY_ASSIGN(const auto text, site.has(kRevisionsFile) ? site.read(kRevisionsFile) : "");
  TRY_ASSIGN(const auto plan, site.read_plan());
  Snapshot deployed{{"plan", plan.text()}};
  TRY(add_to_snapshot(site, "hosts", deployed));
  deploy::Revisions revisions;
  for (const auto line : absl::StrSplit(text, '\n', absl::SkipWhitespace()))
    revisions.known.insert(deploy::Revision::parse(std::string(line)));
  revisions.advance(model::access::hash_token(wire::encode(deployed)).substr(0, 16), plan.permanent_changes());
  return revisions;
}

base::Status write_revisions(const Site& site, const deploy::Revisions& revisions) {
  std::string text;
  for (const auto& revision : revisions.known) text += revision.text() + "\n";
  return site.write(kRevisionsFile, text);
}

base::Status save_for_undo(const Site& site, const Snapshot& snapshot) {
  TRY_ASSIGN(const auto present, take_snapshot(site));
  if (!snapshot.contains("plan") || same_files(present, snapshot)) return base::ok();
  TRY_ASSIGN(auto snapshots, read_snapshots(site));
  if (snapshots.size() >= kSnapshotsMax) snapshots.erase(snapshots.begin() + 1);  // the first was deployed
  snapshots.push_back(snapshot);
  return write_snapshots(site, snapshots);
}

base::Status undo(const Site& site) {
  TRY_ASSIGN(auto snapshots, read_snapshots(site));
  TRY_ASSIGN(const auto present, take_snapshot(site));
  while (!snapshots.empty() && same_files(snapshots.back(), present)) snapshots.pop_back();
  if (snapshots.empty())
    return base::fail(base::Code::not_found, "nothing can be undone; to reverse a deployed change, make a new one");
  TRY(write_snapshots(site, snapshots));
  return restore_snapshot(site, present, snapshots.back());
}

base::Status forget_other_plans(const Site& site) {
  TRY_ASSIGN(auto snapshots, read_snapshots(site));
  TRY_ASSIGN(const auto plan, site.read_plan());
  std::erase_if(snapshots, [&](Snapshot& snapshot) {
    const auto saved = Plan::parse(snapshot["plan"]);
    return !saved || saved->permanent_changes() != plan.permanent_changes();
  });
  return write_snapshots(site, snapshots);
}

base::Status mark_deployed(const Site& site) {
  TRY_ASSIGN(const auto present, take_snapshot(site));
  return write_snapshots(site, {present});
}

}  // namespace cantle::zkctl::setup
