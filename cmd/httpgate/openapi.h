// The OpenAPI 3.0 description of the API, generated from routes.h.
#pragma once

#include <string>

namespace cantle::httpgate {

const std::string& openapi_description();

}  // namespace cantle::httpgate
