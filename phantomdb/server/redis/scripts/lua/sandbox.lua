-- The environment of scripts, and the functions through which Python runs them.
--
-- A script sees only what `environment` lists: no loader, file, process, debug library or Python
-- object. It runs as a coroutine only so that its stack outlives an error.
--
-- Time is not limited here: the process is killed instead, which also ends loops in C.

-- The libraries of this folder, and Python's functions for commands and other libraries. No script gets hold of them.
local written, call, compute = ...
local BOXED, FAILED, STOPPED = 1, 2, 3 -- Those functions' second result, unless the first is the plain value.
local create, resume, pcall = coroutine.create, coroutine.resume, pcall
local getinfo = debug.getinfo
local type, select, error, unpack, pairs = type, select, error, unpack, pairs

local null = newproxy()
local exceeded -- Whether the script is being ended. No pcall can catch that.
local thread, script

local function stop()
  exceeded = true
  error("not enough memory", 0)
end

local function caught(is_ok, ...)
  if exceeded then stop() end
  if is_ok then return true, ... end
  local failure = ...
  if failure == "not enough memory" then stop() end
  if type(failure) == "table" and type(rawget(failure, "err")) == "string" then
    return false, rawget(failure, "err")
  end
  return false, failure
end

local function protected(body, ...)
  return caught(pcall(body, ...))
end

local function handled(handler, is_ok, ...)
  if is_ok then return true, ... end
  return false, (handler((...)))
end

-- Returns `redis.call`, which raises the error of a command, or `redis.pcall`, which returns it.
local function caller(raises)
  return function(...)
    local is_ok, result, state = pcall(call, ...)
    if not is_ok or state == STOPPED then stop() end
    if state == BOXED then return result[1] end
    if state == FAILED and raises then error(result, 2) end
    return result
  end
end

-- Returns a library whose functions Python computes.
local function computed(library, names)
  local functions = {}
  for name in names:gmatch("%S+") do
    functions[name] = function(...)
      local is_ok, results, state = pcall(compute, library, name, ...)
      if not is_ok or state == STOPPED then stop() end
      if state == FAILED then error(results[1], 2) end
      return unpack(results, 2, results[1] + 1)
    end
  end
  return functions
end

local function rethrown(is_ok, ...)
  if is_ok then return ... end
  if ... == "not enough memory" then stop() end
  error(..., 3) -- The tail call of this function counts as a level.
end

-- Returns a library whose errors have the position of the script's call.
local function with_positions(library)
  local functions = {}
  for name, body in pairs(library) do
    functions[name] = function(...) return rethrown(pcall(body, ...)) end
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
  cmsgpack = with_positions(written.cmsgpack),
  struct = with_positions(written.struct),
  bit = with_positions(written.bit),
  redis = {
    call = caller(true),
    pcall = caller(false),
    sha1hex = computed("redis", "sha1hex").sha1hex,
    setresp = computed("redis", "setresp").setresp,
    log = computed("redis", "log").log,
    status_reply = reply_with("ok", tostring),
    error_reply = reply_with("err", function(text)
      text = text:sub(1, 1) == "-" and text:sub(2) or text
      return text:find(" ", 1, true) and text or "ERR " .. text
    end),
    replicate_commands = function() return true end,
    LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
    REDIS_VERSION = "7.0.15", REDIS_VERSION_NUM = 0x07000f,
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
  return globals
end

local function refuse(text) error({ err = "ERR " .. text }) end

-- Returns the name and the record of a function, from the arguments of `redis.register_function`.
local function definition(...)
  local given, callback = ...
  if select("#", ...) == 2 then
    given = { function_name = given, callback = callback }
  elseif select("#", ...) ~= 1 or type(given) ~= "table" then
    refuse("wrong number of arguments to redis.register_function")
  end
  local types = { function_name = "string", callback = "function", description = "string", flags = "table" }
  local it = {}
  for key, value in pairs(given) do
    if not types[key] then refuse("unknown argument given to redis.register_function") end
    if type(value) ~= types[key] then
      refuse(key .. " argument given to redis.register_function must be a " .. types[key])
    end
    it[key] = value
  end
  local name = it.function_name
  if not name then refuse("redis.register_function must get a function name argument") end
  if not it.callback then refuse("redis.register_function must get a callback argument") end
  if #name > 1024 or not name:find("^[0-9A-Za-z_]+$") then
    refuse("Function names can only contain letters, numbers, or underscores(_), and from 1 to 1024 of them")
  end
  return name, { callback = it.callback, description = it.description, flags = table.concat(it.flags or {}, " ") }
end

-- Runs a library's code, and returns its functions by name. Each call does so again, so that no
-- variable carries a value from one role to another, or out of a transaction that is rolled back.
local function load_library(body)
  local globals, registered, loader = environment(), {}, { log = function() end }
  for name, value in pairs(libraries.redis) do
    if type(value) ~= "function" then loader[name] = value end
  end
  local is_loaded = false
  function loader.register_function(...)
    if is_loaded then refuse("redis.register_function can only be called on FUNCTION LOAD command") end
    local name, record = definition(...)
    if registered[name] then refuse("Function already exists in the library") end
    registered[name] = record
  end
  local redis = globals.redis
  globals.redis = read_only(setmetatable(loader, getmetatable(functions)))
  setfenv(body, globals._G)()
  globals.redis = redis
  is_loaded = true
  return registered
end

local function script_line()
  for level = 0, 30 do
    local frame = getinfo(thread, level, "Sl")
    if not frame then break end
    if frame.source == "@user_script" or frame.source == "@user_function" then return frame.currentline end
  end
  -- `return redis.call(..)` leaves no frame behind, and is usually the last statement.
  local last = 1
  for line in pairs(getinfo(script, "L").activelines or {}) do last = math.max(last, line) end
  return last
end

local sandbox = { null = null }

-- Returns the function of a script, or nil and a message. Bytecode could corrupt the interpreter.
function sandbox.compile(text, is_library)
  if text:sub(1, 2) == "#!" then text = text:match("\n.*") or "" end -- Python reads that line.
  if text:byte(1) == 27 then return nil, "user_script:1: unexpected symbol near 'char(27)'" end
  local body, failure = loadstring(text, is_library and "@user_function" or "@user_script")
  return body, failure
end

-- Prepares a script, or with `name` a function of a library. An empty name lists the functions.
function sandbox.start(body, keys, arguments, name)
  script, exceeded = body, nil
  if not name then
    thread = create(setfenv(body, environment(keys, arguments)._G))
    return
  end
  thread = create(function()
    local registered = load_library(body)
    if name == "" then return registered end
    if not registered[name] then refuse("Function not found") end
    script = registered[name].callback
    return script(keys, arguments)
  end)
end

-- Runs the script. Returns how it has ended, its result or error, and the line of an error.
function sandbox.finish()
  local is_ok, value = resume(thread)
  if exceeded or value == "not enough memory" and not is_ok then return "exceeded", nil, nil end
  if not is_ok then return "failed", value, script_line() end
  return "returned", value, nil
end

-- Returns the kibibytes in use, after a collection if they are above `most`.
function sandbox.used(most)
  if collectgarbage("count") > most then collectgarbage() end
  return collectgarbage("count")
end

return sandbox
