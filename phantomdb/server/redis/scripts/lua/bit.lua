-- The library `bit`, on numbers of 32 bits. Lua 5.1 has no operators for bits.

local binary = ...
local as_integer, floor, select = binary.as_integer, math.floor, select

local function unsigned(value)
  return as_integer(value) % 2 ^ 32
end

local function signed(number)
  return (number % 2 ^ 32 + 2 ^ 31) % 2 ^ 32 - 2 ^ 31
end

-- Returns the bits that two unsigned numbers share.
local function shared(left, right)
  local result, place = 0, 1
  while left > 0 and right > 0 do
    local of_left, of_right = left % 2, right % 2
    result = result + of_left * of_right * place
    left, right, place = (left - of_left) / 2, (right - of_right) / 2, place * 2
  end
  return result
end

local function folding(combine)
  return function(...)
    local values = { ... }
    local result = unsigned(values[1])
    for at = 2, select("#", ...) do result = combine(result, unsigned(values[at])) end
    return signed(result)
  end
end

local function shifting(shift)
  return function(value, by) return signed(shift(unsigned(value), 2 ^ (unsigned(by) % 32))) end
end

local function rotated(number, factor)
  return number * factor % 2 ^ 32 + floor(number * factor / 2 ^ 32)
end

local bit = {
  tobit = function(value) return signed(unsigned(value)) end,
  bnot = function(value) return signed(-1 - unsigned(value)) end,
  band = folding(shared),
  bor = folding(function(left, right) return left + right - shared(left, right) end),
  bxor = folding(function(left, right) return left + right - 2 * shared(left, right) end),
  lshift = shifting(function(number, factor) return number * factor end),
  rshift = shifting(function(number, factor) return floor(number / factor) end),
  arshift = shifting(function(number, factor) return floor(signed(number) / factor) end),
  rol = shifting(rotated),
  ror = shifting(function(number, factor) return rotated(number, 2 ^ 32 / factor) end),
}

function bit.bswap(value)
  return binary.read_integer(binary.write_integer(unsigned(value), 4):reverse(), 1, 4, true)
end

function bit.tohex(value, digits)
  digits = digits == nil and 8 or bit.tobit(digits)
  local text = (digits < 0 and "%08X" or "%08x"):format(unsigned(value))
  return text:sub(math.max(1, 9 - math.abs(digits)))
end

return bit
