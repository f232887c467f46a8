#include "lib/common/daemon/access/roles_file.h"

#include <pwd.h>
#include <strings.h>

#include "lib/common/base/bytes.h"
#include "lib/common/base/integer.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/config_syntax.h"
#include "lib/common/daemon/text_input.h"
#include "lib/common/model/ids.h"

namespace cantle::daemon {
namespace {

namespace access = model::access;

std::unexpected<base::Error> bad_roles(std::string text) { return base::fail(base::Code::identity, std::move(text)); }

class PolicyBuilder {
 public:
  explicit PolicyBuilder(const UserLookup& lookup) : lookup_(lookup) {}

  base::Status add(const ConfigLine& setting) {
    if (setting.sections.size() != 1 || !model::validate_table_name(setting.sections[0]))
      return bad_roles("a setting must follow a [principal] whose name matches [a-z][a-z0-9_-]*");
    if (setting.bare) return bad_roles("expected name = value");
    auto& who = principals_[setting.sections[0]];
    if (!who) who = std::make_shared<access::Principal>(access::Principal{.name = setting.sections[0]});
    for (const auto& value : setting.values) TRY(set(who, setting.name, value));
    return base::ok();
  }

  access::Policy finish() {
    if (const auto it = principals_.find(std::string(access::kAnonymous)); it != principals_.end())
      policy_.anonymous = it->second;
    for (auto& [name, who] : principals_) {
      if (who->anonymous()) continue;
      who->reads.add_all(policy_.anonymous->reads);
      who->writes.add_all(policy_.anonymous->writes);
    }
    return std::move(policy_);
  }

 private:
  base::Status set(const std::shared_ptr<access::Principal>& who, const std::string& name, const std::string& value) {
    if (name == "writer") TRY(who->writes.add(value));
    if (name == "reader" || name == "writer") return who->reads.add(value);
    if (name == "permissive") return set_flag(who->permissive, name, value);
    if (who->anonymous()) return bad_roles("[anonymous] accepts only reader, writer and permissive");
    if (name == "operator") return set_flag(who->is_operator, name, value);
    if (name == "server") return set_flag(who->is_server, name, value);
    if (name == "token-sha256") {
      const auto hash = base::from_hex(value);
      if (!hash || hash->size() != sizeof(base::Sha256))
        return bad_roles("token-sha256 must be 64 hexadecimal digits; see zkctl token create");
      return bind(policy_.by_token_hash[base::to_hex(*hash)], who);
    }
    if (name == "certificate") {
      if (value.empty()) return bad_roles("certificate must not be empty");
      return bind(policy_.by_certificate[value], who);
    }
    if (name == "user") {
      TRY_ASSIGN(const auto uid, uid_of(value));
      return bind(policy_.by_uid[uid], who);
    }
    return bad_roles("unknown setting " + base::excerpt(name) + "; see cantle-security(7)");
  }

  static base::Status set_flag(bool& flag, const std::string& name, const std::string& value) {
    flag = ::strcasecmp(value.c_str(), "true") == 0;
    if (!flag && ::strcasecmp(value.c_str(), "false") != 0) return bad_roles(name + " must be true or false");
    return base::ok();
  }

  static base::Status bind(access::PrincipalPtr& owner, const access::PrincipalPtr& who) {
    if (owner && owner != who) return bad_roles("this credential already identifies " + owner->name);
    owner = who;
    return base::ok();
  }

  base::Result<uint32_t> uid_of(const std::string& user) const {
    if (const auto uid = base::parse_integer<uint32_t>(user)) return *uid;
    if (const auto found = lookup_(user)) return *found;
    return bad_roles("no user " + base::excerpt(user) + " on this host");
  }

  const UserLookup& lookup_;
  std::map<std::string, std::shared_ptr<access::Principal>> principals_;
  access::Policy policy_;
};

}  // namespace

std::optional<uint32_t> system_user(const std::string& name) {
  const auto* entry = !name.contains('\0') ? ::getpwnam(name.c_str()) : nullptr;
  return entry != nullptr ? std::optional(entry->pw_uid) : std::nullopt;
}

base::Result<access::Policy> parse_roles(std::string_view text, const UserLookup& lookup) {
  TRY_ASSIGN(const auto settings, parse_config(text));
  // A file that is being rewritten in place is briefly empty, and would lock the servers out.
  if (settings.empty()) return bad_roles("line 1: no principals; add one with zkctl token create");
  PolicyBuilder builder(lookup);
  for (const auto& setting : settings)
    if (const auto added = builder.add(setting); !added)
      return bad_roles("line " + std::to_string(setting.line) + ": " + added.error().text);
  auto policy = builder.finish();
  policy.checksum = access::hash_token(text).substr(0, 12);
  return policy;
}

base::Result<access::Policy> read_roles(const std::string& path) {
  const auto text = read_text(path, kConfigBytesMax);
  if (!text) return bad_roles("roles file: " + text.error().text);
  auto policy = parse_roles(*text, system_user);
  if (!policy) return bad_roles("roles file " + path + ": " + policy.error().text);
  return policy;
}

}  // namespace cantle::daemon
