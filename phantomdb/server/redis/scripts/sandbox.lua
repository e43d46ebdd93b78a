-- The environment of scripts, and the functions through which Python runs them.
--
-- A script sees only what `environment` lists: no loader, file, process, debug library or Python
-- object. It runs as a coroutine, and yields whatever it needs from the server.
--
-- Time is not limited here: the process is killed instead, which also ends loops in C.

local compute = ... -- Python's function for the libraries. No script gets hold of it.
local create, resume, yield, status = coroutine.create, coroutine.resume, coroutine.yield, coroutine.status
local getinfo = debug.getinfo
local type, select, error, unpack, pairs = type, select, error, unpack, pairs

local null = newproxy()
local exceeded -- The error of a failed allocation. No pcall can catch it.
local thread, script

-- Lua 5.1 cannot yield through pcall, so this one runs its function in a coroutine.
local function relay(inner, is_ok, ...)
  if exceeded then error(exceeded, 0) end
  if status(inner) ~= "dead" then return relay(inner, resume(inner, yield(...))) end
  if is_ok then return true, ... end
  local failure = ...
  if failure == "not enough memory" then
    exceeded = failure
    error(failure, 0)
  end
  if type(failure) == "table" and type(rawget(failure, "err")) == "string" then
    return false, rawget(failure, "err")
  end
  return false, failure
end

local function protected(body, ...)
  local inner = create(function(...) return body(...) end)
  return relay(inner, resume(inner, ...))
end

local function handled(handler, is_ok, ...)
  if is_ok then return true, ... end
  return false, (handler((...)))
end

-- Yields a request. Python resumes with whether it succeeded, and the result or the error.
local function request(name)
  return function(...)
    local is_ok, result = yield(name, { n = select("#", ...), ... })
    if not is_ok then error(result, 2) end
    return result
  end
end

-- Returns a library whose functions Python computes. They do not yield, so they work in callbacks.
local function computed(library, names)
  local functions = {}
  for name in names:gmatch("%S+") do
    functions[name] = function(...)
      local is_ok, results = pcall(compute, library, name, select("#", ...), { ... })
      if is_ok and type(results) == "table" then return unpack(results, 2, results[1] + 1) end
      if is_ok and results then error(results, 2) end
      exceeded = "not enough memory"
      error(exceeded, 0)
    end
  end
  return functions
end

local function reply_with(field, prepare)
  return function(text)
    if type(text) ~= "string" then return { err = "ERR wrong number or type of arguments" } end
    return { [field] = prepare(text) }
  end
end

-- Lua 5.1 accepts a negative position, and shifts every element from there on, present or not.
local raw_insert, tonumber = table.insert, tonumber
function table.insert(list, position, ...)
  local at = select("#", ...) == 1 and tonumber(position)
  if at and not (at >= 0 and at < 2 ^ 31) then
    error("bad argument #2 to 'insert' (position out of bounds)", 2)
  end
  raw_insert(list, position, ...)
end
string.dump, string.gfind = nil, nil
getmetatable("").__metatable = false

local libraries = {
  string = string,
  table = table,
  math = math,
  cjson = computed("cjson", "encode decode"),
  cmsgpack = computed("cmsgpack", "pack unpack unpack_one unpack_limit"),
  struct = computed("struct", "pack unpack size"),
  bit = computed("bit", "tobit tohex bnot band bor bxor lshift rshift arshift rol ror bswap"),
  redis = {
    call = request("call"),
    pcall = request("pcall"),
    sha1hex = computed("redis", "sha1hex").sha1hex,
    setresp = request("setresp"),
    log = request("log"),
    status_reply = reply_with("ok", tostring),
    error_reply = reply_with("err", function(text)
      text = text:sub(1, 1) == "-" and text:sub(2) or text
      return text:find(" ", 1, true) and text or "ERR " .. text
    end),
    replicate_commands = function() return true end,
    LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
  },
}
libraries.cjson.null = null
local functions = {
  assert = assert, error = error, getmetatable = getmetatable, setmetatable = setmetatable,
  ipairs = ipairs, next = next, pairs = pairs, select = select, unpack = unpack,
  rawequal = rawequal, rawget = rawget, rawset = rawset,
  tonumber = tonumber, tostring = tostring, type = type, _VERSION = _VERSION,
  pcall = protected,
  xpcall = function(body, handler) return handled(handler, protected(body)) end,
}

local function refuse_write() error("Attempt to modify a readonly table", 2) end

local function read_only(contents)
  return setmetatable({}, { __index = contents, __newindex = refuse_write, __metatable = false })
end

setmetatable(functions, {
  __index = function(_, name)
    error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
  end,
})

-- Each run gets new tables, so that not even rawset reaches a later script.
local function environment(keys, arguments)
  local globals = setmetatable({ KEYS = keys, ARGV = arguments }, { __index = functions })
  for name, library in pairs(libraries) do globals[name] = read_only(library) end
  globals._G = read_only(globals)
  return globals._G
end

local function script_line()
  for level = 0, 30 do
    local frame = getinfo(thread, level, "Sl")
    if not frame then break end
    if frame.source == "@user_script" then return frame.currentline end
  end
  -- `return redis.call(..)` leaves no frame behind, and is usually the last statement.
  local last = 1
  for line in pairs(getinfo(script, "L").activelines) do last = math.max(last, line) end
  return last
end

local sandbox = { null = null }

-- Returns the function of a script, or nil and a message. Bytecode could corrupt the interpreter.
function sandbox.compile(text)
  if text:byte(1) == 27 then return nil, "user_script:1: unexpected symbol near 'char(27)'" end
  local body, failure = loadstring(text, "@user_script")
  return body, failure
end

function sandbox.start(body, keys, arguments)
  thread, script, exceeded = create(setfenv(body, environment(keys, arguments))), body, nil
end

-- Continues the script with the answer in `sandbox`. Returns its state and two values.
function sandbox.step()
  local is_ok, first, second = resume(thread, sandbox.is_ok, sandbox.result)
  sandbox.is_ok, sandbox.result = nil, nil
  if exceeded or first == "not enough memory" and not is_ok then return "exceeded", exceeded, nil end
  if not is_ok then return "failed", first, script_line() end
  return status(thread), first, second
end

-- Returns the kibibytes in use, after a collection if they are above `most`.
function sandbox.used(most)
  if collectgarbage("count") > most then collectgarbage() end
  return collectgarbage("count")
end

return sandbox
