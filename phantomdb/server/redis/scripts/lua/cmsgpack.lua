-- The library `cmsgpack`, which gives the same bytes as Redis's.
--
-- Lua's strings are any bytes, and travel as MessagePack's `str`. Redis refuses `bin` and `ext`.

local binary = ...
local read_integer, write_integer = binary.read_integer, binary.write_integer
local byte, char, sub = string.byte, string.char, string.sub
local next, rawget, type = next, rawget, type

local PACKED_DEPTH_MAX = 16 -- Tables that are nested deeper are packed as nil.
local DEPTH_MAX = 100
local MISSING = "Missing bytes in input."

-- The first bytes of values. Each wider form follows the one that is named here.
local FIXMAP, FIXARRAY, FIXSTR, NIL, FALSE, TRUE = 0x80, 0x90, 0xa0, 0xc0, 0xc2, 0xc3
local FLOAT32, UINT8, INT8, STR8, ARRAY16, MAP16, NEGATIVE_FIXINT = 0xca, 0xcc, 0xd0, 0xd9, 0xdc, 0xde, 0xe0

-- Returns the narrowest form of an integer, from the one of `size` bytes with the first byte `tag` on.
local function tagged(number, tag, size)
  while number >= 256 ^ size or number < -(256 ^ size) / 2 do tag, size = tag + 1, size * 2 end
  return char(tag) .. write_integer(number, size)
end

local function write_number(number)
  if number % 1 == 0 and number >= -(2 ^ 63) and number < 2 ^ 63 then
    if number >= -32 and number < 128 then return char(number % 256) end
    return tagged(number, number < 0 and INT8 or UINT8, 1)
  end
  local single = binary.write_float(number, 4)
  if binary.read_float(single, 1, 4) == number then return char(FLOAT32) .. single end
  return char(FLOAT32 + 1) .. binary.write_float(number, 8)
end

local write

local function write_table(parts, value, depth)
  local count, length = 0, 0
  for _ in next, value do count = count + 1 end
  while rawget(value, length + 1) ~= nil do length = length + 1 end
  if length == count then
    parts[#parts + 1] = count < 16 and char(FIXARRAY + count) or tagged(count, ARRAY16, 2)
    for at = 1, count do write(parts, value[at], depth) end
    return
  end
  parts[#parts + 1] = count < 16 and char(FIXMAP + count) or tagged(count, MAP16, 2)
  for key, element in next, value do
    write(parts, key, depth)
    write(parts, element, depth)
  end
end

function write(parts, value, depth)
  local kind = type(value)
  if kind == "string" then
    parts[#parts + 1] = #value < 32 and char(FIXSTR + #value) or tagged(#value, STR8, 1)
    parts[#parts + 1] = value
  elseif kind == "number" then
    parts[#parts + 1] = write_number(value)
  elseif kind == "table" and depth < PACKED_DEPTH_MAX then
    write_table(parts, value, depth + 1)
  else
    parts[#parts + 1] = char(value == true and TRUE or value == false and FALSE or NIL)
  end
end

-- Each reader returns a value and the position behind it.
local read

local function read_string(data, at, length)
  if at + length - 1 > #data then error(MISSING, 0) end
  return sub(data, at, at + length - 1), at + length
end

local function read_array(data, at, count, depth)
  local array = {}
  for index = 1, count do array[index], at = read(data, at, depth + 1) end
  return array, at
end

local function read_map(data, at, count, depth)
  local map = {}
  for _ = 1, count do
    local key, behind = read(data, at, depth + 1)
    if key == nil or key ~= key then error("A key of a map cannot be nil or NaN.", 0) end
    map[key], at = read(data, behind, depth + 1)
  end
  return map, at
end

-- The forms in which a number follows the first byte. If one has `contents`, that number is their length.
local FORMS = {}
for step = 0, 3 do
  FORMS[UINT8 + step] = { size = 2 ^ step, number = read_integer }
  FORMS[INT8 + step] = { size = 2 ^ step, number = read_integer, is_signed = true }
end
for step = 0, 2 do FORMS[STR8 + step] = { size = 2 ^ step, number = read_integer, contents = read_string } end
for step = 0, 1 do
  FORMS[FLOAT32 + step] = { size = 4 * 2 ^ step, number = binary.read_float }
  FORMS[ARRAY16 + step] = { size = 2 * 2 ^ step, number = read_integer, contents = read_array }
  FORMS[MAP16 + step] = { size = 2 * 2 ^ step, number = read_integer, contents = read_map }
end

function read(data, at, depth)
  if depth > DEPTH_MAX then error("MessagePack is nested deeper than " .. DEPTH_MAX .. " levels.", 0) end
  local tag = byte(data, at) or error(MISSING, 0)
  at = at + 1
  if tag < FIXMAP then return tag, at end
  if tag < FIXARRAY then return read_map(data, at, tag - FIXMAP, depth) end
  if tag < FIXSTR then return read_array(data, at, tag - FIXARRAY, depth) end
  if tag < NIL then return read_string(data, at, tag - FIXSTR) end
  if tag == NIL then return nil, at end
  if tag == FALSE or tag == TRUE then return tag == TRUE, at end
  if tag >= NEGATIVE_FIXINT then return tag - 256, at end

  local form = FORMS[tag] or error("Bad data format in input.", 0)
  if at + form.size - 1 > #data then error(MISSING, 0) end
  local number = form.number(data, at, form.size, form.is_signed)
  if form.contents then return form.contents(data, at + form.size, number, depth) end
  return number, at + form.size
end

-- Returns the offset behind at most `limit` values, which is -1 at the end, and then the values.
local function read_values(data, limit, offset)
  if offset < 0 or offset > #data or limit < 0 then
    error("Invalid request to unpack with offset of " .. offset .. " and limit of " .. limit .. ".", 0)
  end
  local values, count, at = {}, 0, offset + 1
  while at <= #data and count < limit do
    count = count + 1
    values[count], at = read(data, at, 0)
  end
  return at <= #data and at - 1 or -1, unpack(values, 1, count)
end

local cmsgpack = {}

function cmsgpack.pack(...)
  if select("#", ...) == 0 then error("wrong number or type of arguments", 0) end
  local parts, values = {}, { ... }
  for at = 1, select("#", ...) do write(parts, values[at], 0) end
  return table.concat(parts)
end

function cmsgpack.unpack(data)
  return select(2, read_values(binary.as_string(data), math.huge, 0))
end

function cmsgpack.unpack_limit(data, limit, offset)
  return read_values(binary.as_string(data), binary.as_integer(limit), binary.as_integer(offset or 0))
end

function cmsgpack.unpack_one(data, offset)
  return cmsgpack.unpack_limit(data, 1, offset)
end

return cmsgpack
