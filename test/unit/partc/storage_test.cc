// Locations, rclone's messages and the lease.
#include "cmd/partc-backup/storage/storage.h"

#include <gtest/gtest.h>

#include <random>
#include <set>
#include <utility>

#include "cmd/partc-backup/storage/lease.h"
#include "cmd/partc-backup/storage/location.h"
#include "cmd/partc-backup/storage/rclone_log.h"

namespace cantle::storage {
namespace {

TEST(Location, accepts_paths_and_named_remotes_and_never_repeats_a_refused_url) {
  for (const char* text : {"dir", "/a/b:c", "./s3://x", "daily-2026-03-01T14:05:00Z"})
    EXPECT_FALSE(parse_location(text).value().remote) << text;
  EXPECT_EQ(parse_location("rclone:s3:bucket/daily/").value().path, "s3:bucket/daily");
  for (const char* text :
       {"s3://key:secret@bucket", "file:///secret", "s3:secret", "me@host:/secret", "rclone:secret",
        "rclone::s3,key=secret:b", "rclone:s3,key=secret:b", "rclone:-v:secret", "rclone:s3://secret"}) {
    const auto parsed = parse_location(text);
    ASSERT_FALSE(parsed) << text;
    EXPECT_EQ(parsed.error().text.find("secret"), std::string::npos);
    EXPECT_FALSE(require_local(text, "DIR"));
  }
}

TEST(RcloneLog, keeps_the_last_message_without_credentials_or_control_characters) {
  EXPECT_EQ(rclone_message("2026/03/01 14:05:00 first\n"
                           "2026/03/01 14:05:01 Put \"https://me:secret@host/a?sig=secret\": \x1b\n\tcode 403\n"),
            "Put \"https://host/a\": %1b code 403");
  EXPECT_EQ(rclone_message("http://host/?user=a@b&sig=secret failed"), "http:// failed");
}

// Holds only names. `before` runs ahead of every call, and can fail it.
class NameStorage final : public Storage {
 public:
  NameStorage() : Storage("names", nullptr) {}

  base::Result<std::unique_ptr<Upload>> put(const std::string& name) override {
    TRY(before());
    objects.insert(name);
    return std::make_unique<EmptyUpload>();
  }
  base::Result<Object> get(const std::string&) override { return Object{}; }
  base::Result<Names> list() override {
    TRY(before());
    return Names(objects.begin(), objects.end());
  }
  base::Result<Sizes> list_sizes() override { return base::fail(base::Code::invalid, "a lease needs no sizes"); }
  base::Status remove(const Names& names) override {
    TRY(before());
    for (const auto& name : names) objects.erase(name);
    return base::ok();
  }
  StoragePtr folder(const std::string&) override { return nullptr; }
  base::Result<Lock> lock() override { return Lock(); }
  bool remote() const override { return true; }

  std::set<std::string> objects;
  Tick before = base::ok;

 private:
  struct EmptyUpload final : Upload {
    WriteAt writer() override {
      return [](uint64_t, std::string_view) { return base::ok(); };
    }
    base::Status commit(uint64_t) override { return base::ok(); }
  };
};

struct LeaseWorld {
  std::unique_ptr<Lease> lease() {
    return std::make_unique<Lease>(
        folder, Lease::Options{"host" + std::to_string(++hosts), "dir", [this] { return now; },
                               [this](base::Duration pause) { now = now + pause; }, [](const std::string&) {}});
  }
  std::shared_ptr<NameStorage> folder = std::make_shared<NameStorage>();
  base::Instant now{};
  int hosts = 0;
};

TEST(Lease, a_running_holder_keeps_it_and_a_paused_one_loses_it) {
  LeaseWorld world;
  auto first = world.lease(), second = world.lease();
  ASSERT_TRUE(first->acquire());
  bool paused = false;
  world.folder->before = [&] {
    if (std::exchange(paused, true)) return base::ok();
    auto status = first->hold();
    paused = false;
    return status;
  };
  EXPECT_EQ(world.lease()->acquire().error().code, base::Code::conflict);
  paused = true;
  ASSERT_TRUE(second->acquire());
  EXPECT_EQ(first->hold().error().code, base::Code::conflict);
  world.now = world.now + kLeaseExpiry;
  EXPECT_TRUE(second->hold());
  first.reset();
  second.reset();
  EXPECT_TRUE(world.folder->objects.empty());
}

TEST(Lease, a_holder_never_writes_after_a_later_one_under_pauses_and_errors) {
  uint64_t takeovers = 0;
  for (uint32_t seed = 1; seed <= 100; seed++) {
    std::mt19937 random(seed);
    LeaseWorld world;
    struct Writer {
      std::unique_ptr<Lease> lease;
      uint64_t turn = 0;
      bool active = false;
    };
    std::vector<Writer> writers(3);
    uint64_t turns = 0;
    const auto step = [&] {
      auto& writer = writers[random() % writers.size()];
      if (std::exchange(writer.active, true)) return;
      const bool fresh = writer.turn == 0;
      if (fresh) writer.lease = world.lease();
      const auto held =
          (fresh ? writer.lease->acquire() : base::ok()).and_then([&](auto) { return writer.lease->hold(); });
      if (held && fresh) writer.turn = ++turns;
      EXPECT_TRUE(!held || writer.turn == turns) << "seed " << seed;
      if (!held && held.error().code == base::Code::conflict) writer.turn = 0;
      writer.active = false;
    };
    world.folder->before = [&]() -> base::Status {
      if (random() % 10 == 0) world.now = world.now + std::chrono::seconds(random() % 150);
      if (random() % 5 == 0) step();
      return random() % 20 != 0 ? base::ok() : base::fail(base::Code::io_error, "injected");
    };
    for (int i = 0; i < 40; i++) step();
    world.folder->before = base::ok;
    takeovers += turns;
  }
  EXPECT_GT(takeovers, 300U);
}

}  // namespace
}  // namespace cantle::storage
