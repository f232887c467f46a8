#include <unistd.h>

#include <cerrno>

#include "lib/common/coord/audited_session.h"
#include "lib/common/coord/coord.h"
#include "lib/common/coord/embedded/file_session.h"
#include "lib/common/coord/zookeeper/zk_session.h"

namespace cantle::coord {

using base::Code;
using base::fail;

base::Result<std::unique_ptr<Session>> open(io::Loop& loop, const Options& options) {
  const std::string_view url = options.url;
  const auto patience =
      options.operation_timeout.count() != 0 ? options.operation_timeout : 2 * options.session_timeout;
  if (url.starts_with("file://")) {
    const std::string dir(url.substr(7));
    if (dir.empty() || dir.front() != '/')
      return fail(Code::invalid, "coordination URL must be file:///absolute/directory, not " + options.url);
    // A mistyped URL must not leave a store of its own behind.
    if (options.must_exist && ::access((dir + "/data.mdb").c_str(), F_OK) != 0 && errno == ENOENT)
      return fail(Code::not_found, "no coordination service at " + options.url +
                                       "; create it with zkctl init, or use zkctl rebuild if its data was lost");
    TRY_ASSIGN(auto session, file::FileSession::open(loop, dir, options.session_timeout, patience, options.read_only));
    return with_audit(loop, std::move(session), options);
  }
  if (zk::is_zookeeper_url(url)) {
    TRY_ASSIGN(auto session, zk::ZkSession::open(loop, url, options.session_timeout, patience));
    session->authenticate(options.auth, options.acl_root);
    if (options.read_only) session->set_read_only();
    return with_audit(loop, std::move(session), options);
  }
  return fail(Code::invalid,
              "coordination URL must be zk[s]://host:port,…[/chroot] or file:///dir, not \"" + options.url + "\"");
}

}  // namespace cantle::coord
