-- Converts arguments, and numbers to bytes and back, for the other libraries.
--
-- Bytes are big-endian. Errors have no position: `sandbox.lua` adds that of the script.

local byte, char, floor, frexp, ldexp = string.byte, string.char, math.floor, math.frexp, math.ldexp
local huge, tonumber, type = math.huge, tonumber, type

local binary = {}

function binary.as_number(value)
  return tonumber(value) or error("bad argument (number expected)", 0)
end

function binary.as_string(value)
  if type(value) == "string" then return value end
  return type(value) == "number" and tostring(value) or error("bad argument (string expected)", 0)
end

-- Returns the nearest integer, the even one of two, or 0 for a number that is not finite.
local function rounded(number)
  local whole = floor(number)
  local rest = number - whole
  if rest ~= rest then return 0 end
  return (rest > 0.5 or rest == 0.5 and whole % 2 == 1) and whole + 1 or whole
end

function binary.as_integer(value)
  return rounded(binary.as_number(value))
end

-- Returns the last bytes of an integer's two's complement.
local function write_integer(number, size)
  if size == 0 then return "" end
  return write_integer(floor(number / 256), size - 1) .. char(number % 256)
end
binary.write_integer = write_integer

local function read_integer(data, at, size, is_signed)
  if size > 4 then -- Two halves are rounded only once.
    return read_integer(data, at, size - 4, is_signed) * 2 ^ 32 + read_integer(data, at + size - 4, 4)
  end
  local number = 0
  for place = at, at + size - 1 do number = number * 256 + byte(data, place) end
  return is_signed and number >= 256 ^ size / 2 and number - 256 ^ size or number
end
binary.read_integer = read_integer

-- Returns the bits of an IEEE 754 fraction, those of them in the first two bytes, and the exponent's bias.
local function float_form(size)
  if size == 4 then return 23, 7, 127 end
  return 52, 4, 1023
end

function binary.write_float(number, size)
  local bits, head_bits, bias = float_form(size)
  local exponent, fraction = 2 * bias + 1, 0
  local is_negative = number < 0 or 1 / number < 0
  if number ~= number then
    fraction = 2 ^ (bits - 1)
    is_negative = tostring(number) == "-nan"
  elseif number == 0 then
    exponent = 0
  elseif math.abs(number) < huge then
    -- The implicit bit, and any carry of the rounding, overflow into the exponent.
    local power = math.max(select(2, frexp(number)) - 1, 1 - bias)
    local digits = rounded(ldexp(math.abs(number), bits - power))
    local own = power + bias - 1 + floor(digits / 2 ^ bits)
    if own < exponent then exponent, fraction = own, digits % 2 ^ bits end
  end
  local head = (is_negative and 2 ^ 15 or 0) + exponent * 2 ^ head_bits + floor(fraction / 2 ^ (bits - head_bits))
  return write_integer(head, 2) .. write_integer(fraction, size - 2)
end

function binary.read_float(data, at, size)
  local bits, head_bits, bias = float_form(size)
  local head = read_integer(data, at, 2)
  local exponent = floor(head % 2 ^ 15 / 2 ^ head_bits)
  local fraction = head % 2 ^ head_bits * 2 ^ (bits - head_bits) + read_integer(data, at + 2, size - 2)
  local number
  if exponent == 0 then
    number = ldexp(fraction, 1 - bias - bits)
  elseif exponent <= 2 * bias then
    number = ldexp(fraction + 2 ^ bits, exponent - bias - bits)
  else
    number = fraction == 0 and huge or math.abs(0 / 0)
  end
  return head >= 2 ^ 15 and -number or number
end

return binary
