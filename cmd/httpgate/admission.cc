#include "cmd/httpgate/admission.h"

#include "lib/common/base/printable.h"
#include "lib/common/http/host.h"
#include "lib/common/rpc/identity.h"
#include "lib/gateway/sessions.h"

namespace cantle::httpgate {

using gateway::kTokenMax;

base::Status check_not_from_web_page(const http::Request& request, const std::vector<std::string>& hosts) {
  if (request.header("origin") || request.header("sec-fetch-site").value_or("none") != "none")
    return base::fail(base::Code::denied, "requests from web pages are not allowed (Origin or Sec-Fetch-Site is set)");
  const auto host = http::host_of(request);
  if (http::is_known_host(host, hosts)) return base::ok();
  return base::fail(base::Code::denied, "unknown host name " + base::excerpt(host) +
                                            "; use an IP address, or add it to --allow-host, or send a valid token");
}

base::Result<std::string_view> bearer_token(const http::Request& request) {
  const auto header = request.header("authorization");
  if (!header) return std::string_view();
  constexpr std::string_view kScheme = "Bearer ";
  const auto start = header->find_first_not_of(' ', kScheme.size());
  if (http::equals_ignoring_case(header->substr(0, kScheme.size()), kScheme) && start != std::string_view::npos &&
      header->size() - start <= kTokenMax)
    return header->substr(start);
  base::Error error(base::Code::denied,
                    "send Authorization: Bearer TOKEN, with a token of 1 to " + std::to_string(kTokenMax) + " bytes");
  error.detail = rpc::kUnauthenticated;
  return base::fail(error);
}

}  // namespace cantle::httpgate
