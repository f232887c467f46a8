// libcantle must not end its host process. Each scenario runs in a process of its own; see test/bats/library.bats.
//
//   host_test SCENARIO ENDPOINT [CA CERT KEY]
#include <cantle/client.h>
#include <fcntl.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <future>
#include <iostream>
#include <map>
#include <set>

namespace {

using cantle::Client;
cantle::ClientOptions options;
std::optional<Client> global;

bool queue_writes(const std::string& prefix) {
  global.emplace(Client::connect(options).value());
  for (int i = 0; i < 100; ++i) global->put_async("orders", prefix + std::to_string(i), "v", {}, nullptr);
  return true;
}

bool few_descriptors() {
  const rlimit limit{64, 64};
  setrlimit(RLIMIT_NOFILE, &limit);
  std::vector<int> held;
  for (int fd = 0; (fd = open("/dev/null", O_RDONLY)) >= 0;) held.push_back(fd);
  if (Client::connect(options)) return false;
  for (const int fd : held) {
    close(fd);
    if (auto client = Client::connect(options)) return true;
  }
  return false;
}

bool closed_descriptors() {
  for (const int fd : {0, 1, 2}) close(fd);
  auto client = Client::connect(options).value();
  return client.put("orders", "closed", "v") && write(1, "x", 1) < 0;
}

bool forked() {
  auto client = Client::connect(options).value();
  auto watch = client.watch("orders");
  std::optional lock(client.lock("orders", "forked").value());
  if (fork() == 0) {
    alarm(60);
    const auto refused = client.get("orders", "k");
    const bool inert = !refused && refused.error().code == cantle::ErrorCode::cancelled && !lock->held() &&
                       !watch.next(std::chrono::hours(1)) && !client.reload_tls();
    lock.reset();
    client = Client::connect(options).value();
    std::exit(inert && client.put("orders", "child", "v") ? 0 : 1);
  }
  int status = 1;
  wait(&status);
  return status == 0 && client.get("orders", "child") && lock->release();
}

std::set<std::string> sockets() {
  std::set<std::string> names;
  std::error_code gone;
  for (const auto& fd : std::filesystem::directory_iterator("/proc/self/fd"))
    if (auto name = std::filesystem::read_symlink(fd, gone).string(); name.starts_with("socket:")) names.insert(name);
  return names;
}

bool foreign_openssl_errors() {
  auto client = Client::connect(options).value();
  client.put("orders", "large", std::string(200000, 'x')).value();
  const auto before = sockets();
  for (int i = 0; i < 20; ++i) {
    const auto done = std::make_shared<std::promise<bool>>();
    client.get_async("orders", "large", {}, [done](const auto& record) {
      BIO* text = BIO_new_mem_buf("x", 1);
      PEM_read_bio_X509(text, nullptr, nullptr, nullptr);
      BIO_free(text);
      done->set_value(static_cast<bool>(record));
    });
    if (!done->get_future().get()) return false;
  }
  return std::ranges::includes(sockets(), before);
}

}  // namespace

int main(int argc, char** argv) try {
  options.endpoints = {argv[2]};
  options.timeout = std::chrono::seconds(60);
  if (argc == 6) options.tls = {argv[3], argv[4], argv[5]};
  const std::map<std::string, bool (*)()> scenarios{
      {"exit", [] { return queue_writes("exit/"); }},
      {"exit-own-openssl", [] { return OPENSSL_init_ssl(0, nullptr) == 1 && queue_writes("exit/own"); }},
      {"few-descriptors", few_descriptors},
      {"closed-descriptors", closed_descriptors},
      {"fork", forked},
      {"openssl-errors", foreign_openssl_errors}};
  return scenarios.at(argv[1])() ? 0 : 1;
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 2;
}
