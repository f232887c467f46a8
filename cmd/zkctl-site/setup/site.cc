#include "cmd/zkctl-site/setup/site.h"

#include <dirent.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "lib/common/daemon/config_syntax.h"
#include "lib/common/daemon/output_file.h"
#include "lib/common/daemon/text_input.h"

namespace cantle::zkctl::setup {

base::Result<std::shared_ptr<void>> Site::lock() const {
  auto* opened = ::opendir(root_.c_str());
  if (opened == nullptr) return base::fail(base::errno_error("cannot open " + root_, errno));
  std::shared_ptr<void> held(opened, [](DIR* directory) { ::closedir(directory); });
  if (::flock(::dirfd(opened), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
    return base::fail(base::Code::conflict, "another zkctl is using " + root_ + "; wait until it has finished");
  return held;
}

bool Site::has(const std::string& name) const { return ::access(path(name).c_str(), F_OK) == 0; }

base::Result<std::string> Site::read(const std::string& name) const {
  return daemon::read_text(path(name), daemon::kConfigBytesMax);
}

base::Result<std::string> Site::read_line(const std::string& name) const {
  TRY_ASSIGN(const auto text, read(name));
  return text.substr(0, text.find('\n'));
}

base::Result<std::string> Site::read_config(const std::string& name) const {
  if (!has(name)) return "";
  TRY_ASSIGN(auto text, read(name));
  if (auto parsed = daemon::parse_config(text); !parsed) return base::fail(std::move(parsed).error().wrap(path(name)));
  return text;
}

base::Result<Plan> Site::read_plan() const {
  TRY_ASSIGN(const auto text, read("plan"));
  auto plan = Plan::parse(text);
  return plan ? plan : base::fail(std::move(plan).error().wrap(path("plan")));
}

base::Result<std::string> Site::absolute_path() const {
  std::error_code error;
  std::string absolute = std::filesystem::weakly_canonical(std::filesystem::absolute(root_, error), error);
  if (error) return base::fail(base::errno_error(root_, error.value()));
  return absolute.erase(absolute.find_last_not_of('/') + 1);
}

base::Result<std::vector<std::string>> Site::list(const std::string& directory) const {
  std::vector<std::string> names;
  if (!has(directory)) return names;
  std::error_code error;
  for (std::filesystem::directory_iterator it(path(directory), error), end; !error && it != end; it.increment(error))
    if (const std::string name = it->path().filename(); !name.starts_with('.') && !name.ends_with('~'))
      names.push_back(name);
  if (error) return base::fail(base::errno_error("cannot list " + path(directory), error.value()));
  return names;
}

base::Status Site::make_directory(const std::string& name) const {
  if (::mkdir(path(name).c_str(), 0700) == 0 || errno == EEXIST) return base::ok();
  return base::fail(base::errno_error("cannot create " + path(name), errno));
}

base::Status Site::write(const std::string& name, const std::string& text) const {
  return daemon::replace_file(path(name), text, 0600);
}

base::Status Site::write_if_missing(const std::string& name, const std::string& text) const {
  return has(name) ? base::ok() : write(name, text);
}

base::Status Site::copy(const std::string& from, const std::string& to) const {
  TRY_ASSIGN(const auto text, read(from));
  return write(to, text);
}

base::Status Site::remove(const std::string& name) const {
  std::error_code error;
  std::filesystem::remove_all(path(name), error);
  return error ? base::fail(base::errno_error("cannot remove " + path(name), error.value())) : base::ok();
}

std::map<std::string, std::string> Site::host_copies(const Plan& plan, const Host& host) {
  std::map<std::string, std::string> copies{{"ca.pem", "certs/ca.pem"},
                                            {"host.pem", "certs/" + host.name() + ".pem"},
                                            {"host.key", "certs/" + host.name() + ".key"},
                                            {"roles.conf", "roles.conf"}};
  if (plan.uses_zookeeper()) copies["zk.auth"] = "zk.auth";
  return copies;
}

}  // namespace cantle::zkctl::setup
