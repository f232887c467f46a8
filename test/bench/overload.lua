-- The wrk script of overload.sh: etcd writes. Its argument is the number of records in each request.
local value, records = ("eHh4"):rep(33)

-- Any 20 decimal digits are valid base64.
local function put()
  return ('{"key":"%020d","value":"%s"}'):format(math.random(100000), value)
end

function init(args)
  records = tonumber(args[1])
end

local next_key = 1000000
function request()
  if records == 1 then return wrk.format("POST", "/v3/kv/put", nil, put()) end
  local puts = {}
  for i = 1, records do
    next_key = next_key + 1
    puts[i] = ('{"requestPut":{"key":"%020d","value":"%s"}}'):format(next_key, value)
  end
  return wrk.format("POST", "/v3/kv/txn", nil, '{"success":[' .. table.concat(puts, ",") .. "]}")
end

-- Prints successful requests per second, the median in microseconds, and the number of errors.
function done(summary, latency)
  local e = summary.errors
  print(("%.0f %.0f %d"):format((summary.requests - e.status) / summary.duration * 1e6, latency:percentile(50),
    e.connect + e.read + e.write + e.status + e.timeout))
end
