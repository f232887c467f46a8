-- The wrk script of http.sh. Arguments: httpgate or etcd, then put or get.
local requests = {}

local function format(system, put, key, value, key_b64, value_b64)
  if system == "httpgate" then
    return wrk.format(put and "PUT" or "GET", "/v1/tables/bench/records/" .. key, nil, put and value or nil)
  elseif put then
    return wrk.format("POST", "/v3/kv/put", nil, ('{"key":"%s","value":"%s"}'):format(key_b64, value_b64))
  end
  return wrk.format("POST", "/v3/kv/range", nil, ('{"key":"%s"}'):format(key_b64))
end

function init(args)
  for line in io.lines("records.tsv") do
    requests[#requests + 1] = format(args[1], args[2] == "put", line:match("(%S+)\t(%S+)\t(%S+)\t(%S+)"))
  end
end

function request()
  return requests[math.random(#requests)]
end

-- Prints requests per second, the median and 99th percentile in milliseconds, and the number of errors.
function done(summary, latency)
  local e = summary.errors
  print(("%.0f %.2f %.2f %d"):format(summary.requests / summary.duration * 1e6, latency:percentile(50) / 1000,
    latency:percentile(99) / 1000, e.connect + e.read + e.write + e.status + e.timeout))
end
