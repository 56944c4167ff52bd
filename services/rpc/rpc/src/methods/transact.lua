-- Transact: see transact.rs, which builds the arguments.
-- ARGV has three words for each step: its kind, and two operands.
local next_key, failed, conditions, entries, writes = 0, -1, 0, {}, {}

local function allow(...)
  if not redis.acl_check_cmd(...) then
    error({ err = "NOPERM this user may not run " .. (...) .. " on a key of the transaction" })
  end
end

local function read(key)
  allow("UNDERPIN.GET", key)
  local reply = redis.pcall("UNDERPIN.GET", key)
  if reply and reply.err then error(reply) end
  return reply
end

local function is_held(name, fence)
  allow("LOCK.SHOW", name)
  local lock = redis.call("LOCK.SHOW", name)
  -- The reply is {"fence", n, "holders", {{"owner", name, "fence", n, ...}, ...}, ...}.
  for _, holder in ipairs(lock and lock[4] or {}) do
    if holder[4] == tonumber(fence) then return true end
  end
  return false
end

local function require_that(holds)
  if not holds and failed < 0 then failed = conditions end
  conditions = conditions + 1
end

for at = 1, #ARGV, 3 do
  local kind, first, second = ARGV[at], ARGV[at + 1], ARGV[at + 2]
  if kind == "fence" then
    require_that(is_held(second, first))
  else
    next_key = next_key + 1
    local key = KEYS[next_key]
    if kind == "version" then
      require_that((read(key) or { "0" })[1] == first)
    elseif kind == "value" then
      require_that((read(key) or {})[2] == first)
    elseif kind == "read" then
      entries[#entries + 1] = read(key)
    elseif kind == "delete" then
      writes[#writes + 1] = { "DEL", key }
    elseif second == "0" then
      writes[#writes + 1] = { "SET", key, first }
    else
      writes[#writes + 1] = { "SET", key, first, "PX", second }
    end
  end
end

-- A script that fails keeps its earlier writes, so nothing may fail after the first write.
for _, write in ipairs(writes) do allow(unpack(write)) end
if failed < 0 then
  for _, write in ipairs(writes) do redis.call(unpack(write)) end
end
return { failed, entries }
