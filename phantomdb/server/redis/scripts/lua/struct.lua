-- The library `struct`, which converts between values and C's layouts on a 64-bit little-endian machine.
--
-- < > !n   byte order and alignment       b h l in   signed integers; in upper case, unsigned
-- x        a byte of padding              T          a size
-- f d      floats                         cn s       a string of n bytes; one that ends in zero

local binary = ...
local as_string = binary.as_string

local SIZES = {
  b = 1, B = 1, h = 2, H = 2, i = 4, I = 4, l = 8, L = 8, T = 8, f = 4, d = 8, x = 1, c = 1, s = 0, ["!"] = 8,
}
local IS_SIZED = { i = true, I = true, c = true, ["!"] = true }
local INTEGER_BYTES_MAX = 32

-- Calls `visit` with each field's letter, size, offset and byte order. That returns the bytes that the field
-- takes. Returns the offset behind the last field.
local function walk(layout, offset, visit)
  local is_little, alignment = true, 1
  for letter, digits in as_string(layout):gmatch("(.)(%d*)") do
    local size = tonumber(digits) or SIZES[letter]
    if digits ~= "" and not IS_SIZED[letter] or #digits > 9 then
      error("invalid format option '" .. digits:sub(1, 1) .. "'", 0)
    elseif letter == "<" or letter == ">" then
      is_little = letter == "<"
    elseif letter == "!" then
      if math.frexp(size) ~= 0.5 then error("alignment " .. size .. " is not a power of 2", 0) end
      alignment = size
    elseif size then
      if letter ~= "c" and size > INTEGER_BYTES_MAX then
        error("integral size " .. size .. " is larger than limit of " .. INTEGER_BYTES_MAX, 0)
      end
      if letter ~= "c" and size > 0 then offset = offset + -offset % math.min(size, alignment) end
      offset = offset + visit(letter, size, offset, is_little)
    elseif letter ~= " " then
      error("invalid format option '" .. letter .. "'", 0)
    end
  end
  return offset
end

local function write_number(letter, size, number)
  if letter == "f" or letter == "d" then return binary.write_float(number, size) end
  local whole = binary.as_integer((math.modf(number)))
  return ("\0"):rep(size - 8) .. binary.write_integer(whole, math.min(size, 8))
end

local function write_field(letter, size, is_little, value)
  if letter == "s" then return as_string(value) .. "\0" end
  if letter == "c" then
    local text = as_string(value)
    if #text < size then error("string too short", 0) end
    return size == 0 and text or text:sub(1, size)
  end
  local bytes = write_number(letter, size, binary.as_number(value))
  return is_little and bytes:reverse() or bytes
end

local function read_field(letter, is_little, bytes)
  if letter == "c" then return bytes end
  if letter == "s" then return bytes:sub(1, -2) end
  bytes = is_little and bytes:reverse() or bytes
  if letter == "f" or letter == "d" then return binary.read_float(bytes, 1, #bytes) end
  return binary.read_integer(bytes, 1, #bytes, letter == letter:lower())
end

local struct = {}

function struct.pack(layout, ...)
  local values, used = { ... }, 0
  local parts, written = {}, 0
  walk(layout, 0, function(letter, size, offset, is_little)
    local bytes = "\0"
    if letter ~= "x" then
      used = used + 1
      bytes = write_field(letter, size, is_little, values[used])
    end
    parts[#parts + 1] = ("\0"):rep(offset - written) .. bytes
    written = offset + #bytes
    return #bytes
  end)
  return table.concat(parts)
end

-- A position counts from 1. The next one follows the values.
function struct.unpack(layout, data, position)
  data = as_string(data)
  position = position == nil and 1 or binary.as_integer(position)
  if position < 1 then error("offset must be 1 or greater", 0) end
  local values = {}
  local last = walk(layout, position - 1, function(letter, size, offset, is_little)
    if letter == "s" then
      size = (offset < #data and data:find("\0", offset + 1, true) or error("unfinished string in data", 0)) - offset
    elseif letter == "c" and size == 0 then
      size = table.remove(values)
      if type(size) ~= "number" or size % 1 ~= 0 then error("format 'c0' needs a previous size", 0) end
    end
    if size < 0 or size > #data - offset then error("data string too short", 0) end
    if letter ~= "x" then values[#values + 1] = read_field(letter, is_little, data:sub(offset + 1, offset + size)) end
    return size
  end)
  values[#values + 1] = last + 1
  return unpack(values)
end

function struct.size(layout)
  return walk(layout, 0, function(letter, size)
    if letter == "s" or letter == "c" and size == 0 then error("options 's' and 'c0' have no fixed size", 0) end
    return size
  end)
end

return struct
