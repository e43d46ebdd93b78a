-- Makes string.find, match, gmatch and gsub interruptible.
--
-- Lua's own matcher backtracks in C, where no limit of a script can stop it. It is kept for calls
-- whose worst case is small. All others use the matcher below, whose steps count as instructions.
local byte, char, sub, concat = string.byte, string.char, string.sub, table.concat
local raw = { find = string.find, match = string.match, gmatch = string.gmatch, gsub = string.gsub }
local type, error, unpack, tostring = type, error, unpack, tostring

local STEPS_MAX = 2e6
local PATTERN_BYTES_MAX = 200 -- The C matcher recurses for each item.
local POSITION, UNFINISHED = -2, -1

local function is_cheap(text, pattern, is_plain)
  if type(text) ~= "string" and type(text) ~= "number" or type(pattern) ~= "string" then
    return true -- Lua's function reports the error.
  end
  local length = #tostring(text) + 1
  if is_plain then return length * #pattern <= 50 * STEPS_MAX end
  if #pattern > PATTERN_BYTES_MAX then return false end
  local _, repeats = raw.gsub(pattern, "[*+-]", "")
  local _, balanced = raw.gsub(pattern, "%%[b1-9]", "")
  local _, optional = raw.gsub(pattern, "%?", "")
  return length ^ (repeats + balanced + 1) * 2 ^ optional * #pattern <= 10 * STEPS_MAX
end

-- Returns the position after the single-character item at `at`.
local function item_end(pattern, at)
  local first = sub(pattern, at, at)
  if first == "%" then
    if at == #pattern then error("malformed pattern (ends with '%')", 0) end
    return at + 2
  elseif first ~= "[" then
    return at + 1
  end
  at = at + (sub(pattern, at + 1, at + 1) == "^" and 2 or 1)
  repeat
    if at > #pattern then error("malformed pattern (missing ']')", 0) end
    at = at + (sub(pattern, at, at) == "%" and 2 or 1)
  until sub(pattern, at, at) == "]"
  return at + 1
end

-- Returns a table that tells for each byte whether an item matches it.
local function members(item)
  local plain = #item == 1 and item ~= "." and byte(item)
  return setmetatable({}, {
    __index = function(known, code)
      known[code] = code == plain or not plain and raw.find(char(code), item) ~= nil
      return known[code]
    end,
  })
end

local function new_matcher(text, pattern)
  local length, starts, sizes, level = #text, {}, {}, 0
  local ends, sets = {}, {}

  local function item(at)
    if not ends[at] then
      ends[at] = item_end(pattern, at)
      sets[at] = members(sub(pattern, at, ends[at] - 1))
    end
    return sets[at], ends[at]
  end

  local match

  local function open_capture(from, at, size)
    level = level + 1
    if level > 32 then error("too many captures", 0) end
    starts[level], sizes[level] = from, size
    local found = match(from, at)
    if not found then level = level - 1 end
    return found
  end

  local function close_capture(from, at)
    local open = level
    while open > 0 and sizes[open] ~= UNFINISHED do open = open - 1 end
    if open == 0 then error("invalid pattern capture", 0) end
    sizes[open] = from - starts[open]
    local found = match(from, at)
    if not found then sizes[open] = UNFINISHED end
    return found
  end

  local function balanced(from, at)
    local open, close = byte(pattern, at, at + 1)
    if not close then error("unbalanced pattern", 0) end
    if byte(text, from) ~= open then return nil end
    local depth = 1
    for position = from + 1, length do
      local code = byte(text, position)
      depth = depth + (code == close and -1 or code == open and 1 or 0)
      if depth == 0 then return match(position + 1, at + 2) end
    end
  end

  local function escaped(from, at, letter)
    if letter == "b" then return balanced(from, at + 2) end
    if letter == "f" then
      if sub(pattern, at + 2, at + 2) ~= "[" then error("missing '[' after '%f' in pattern", 0) end
      local set, after = item(at + 2)
      if set[from > 1 and byte(text, from - 1) or 0] or not set[byte(text, from) or 0] then return nil end
      return match(from, after)
    end
    local index = tonumber(letter)
    if index == 0 or index > level or sizes[index] == UNFINISHED then error("invalid capture index", 0) end
    local size = sizes[index]
    if size < 0 or sub(text, from, from + size - 1) ~= sub(text, starts[index], starts[index] + size - 1) then
      return nil
    end
    return match(from + size, at + 2)
  end

  -- Returns the position after a match of the pattern from `at`, in the text from `from`.
  function match(from, at)
    if at > #pattern then return from end
    local first, second = sub(pattern, at, at), sub(pattern, at + 1, at + 1)
    if first == "(" then
      if second == ")" then return open_capture(from, at + 2, POSITION) end
      return open_capture(from, at + 1, UNFINISHED)
    elseif first == ")" then
      return close_capture(from, at + 1)
    elseif first == "$" and at == #pattern then
      return from > length and from or nil
    elseif first == "%" and raw.find(second, "[bf%d]") then
      return escaped(from, at, second)
    end
    local set, after = item(at)
    local repeats = sub(pattern, after, after)
    if repeats == "*" or repeats == "+" or repeats == "?" then
      local last, most = from, repeats == "?" and from < length and from or length
      while last <= most and set[byte(text, last)] do last = last + 1 end
      for position = last, repeats == "+" and from + 1 or from, -1 do
        local found = match(position, after + 1)
        if found then return found end
      end
    elseif repeats == "-" then
      for position = from, length + 1 do
        local found = match(position, after + 1)
        if found or position > length or not set[byte(text, position)] then return found end
      end
    elseif from <= length and set[byte(text, from)] then
      return match(from + 1, after)
    end
  end

  -- Returns the first and last position of the next match from `from` on, and its captures.
  return function(from, is_anchored)
    for start = from, is_anchored and from or length + 1 do
      level = 0
      local after = match(start, is_anchored and 2 or 1)
      if after then
        local captures = {}
        for index = 1, level do
          local begins, size = starts[index], sizes[index]
          if size == UNFINISHED then error("unfinished capture", 0) end
          captures[index] = size == POSITION and begins or sub(text, begins, begins + size - 1)
        end
        return start, after - 1, captures
      end
    end
  end
end

local function search(text, pattern, from)
  from = tonumber(from) or 1
  from = math.min(math.max(from < 0 and #text + from + 1 or from, 1), #text + 1)
  return new_matcher(text, pattern)(from, sub(pattern, 1, 1) == "^")
end

local function or_whole(text, first, last, captures)
  return captures[1] and captures or { sub(text, first, last) }
end

local function replacement(with, whole, captures)
  local value
  if type(with) == "function" then
    value = with(unpack(captures))
  elseif type(with) == "table" then
    value = with[captures[1]]
  else
    value = raw.gsub(with, "%%(.)", function(letter)
      local index = tonumber(letter)
      return index == 0 and whole or not index and letter or captures[index] or error("invalid capture index", 0)
    end)
  end
  if value and type(value) ~= "string" and type(value) ~= "number" then
    error("invalid replacement value (a " .. type(value) .. ")", 0)
  end
  return value or whole
end

-- Replaces the four functions in `library`.
return function(library)
  function library.find(text, pattern, from, is_plain)
    is_plain = is_plain or type(pattern) == "string" and not raw.find(pattern, "[%^$*+?.([%%-]")
    if is_cheap(text, pattern, is_plain) then return raw.find(text, pattern, from, is_plain) end
    if is_plain then pattern = raw.gsub(pattern, "%p", "%%%0") end
    local first, last, captures = search(tostring(text), pattern, from)
    if not first then return nil end
    return first, last, unpack(captures)
  end

  function library.match(text, pattern, from)
    if is_cheap(text, pattern) then return raw.match(text, pattern, from) end
    text = tostring(text)
    local first, last, captures = search(text, pattern, from)
    if not first then return nil end
    return unpack(or_whole(text, first, last, captures))
  end

  function library.gmatch(text, pattern)
    if is_cheap(text, pattern) then return raw.gmatch(text, pattern) end
    text = tostring(text)
    local next_match, from = new_matcher(text, pattern), 1
    return function()
      local first, last, captures = next_match(from, false)
      if not first then return end
      from = last < first and first + 1 or last + 1
      return unpack(or_whole(text, first, last, captures))
    end
  end

  function library.gsub(text, pattern, with, most)
    local is_short = type(with) ~= "string" or #with <= PATTERN_BYTES_MAX
    if is_short and is_cheap(text, pattern) then return raw.gsub(text, pattern, with, most) end
    text = tostring(text)
    local next_match, is_anchored = new_matcher(text, pattern), sub(pattern, 1, 1) == "^"
    local parts, from, copied, count = {}, 1, 0, 0
    while count < (most or math.huge) and not (is_anchored and count > 0) do
      local first, last, captures = next_match(from, is_anchored)
      if not first then break end
      parts[#parts + 1] = sub(text, copied + 1, first - 1)
      parts[#parts + 1] = replacement(with, sub(text, first, last), or_whole(text, first, last, captures))
      from, copied, count = last < first and first + 1 or last + 1, last, count + 1
    end
    return concat(parts) .. sub(text, copied + 1), count
  end
end
