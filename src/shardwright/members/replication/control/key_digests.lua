#!lua flags=no-writes,allow-cross-slot-keys
-- Digests of keys that are equal on servers with equal data. DUMP is not: it depends on encodings, versions and the
-- order of hash tables. key_digests.py explains the arguments and replies.

local LARGE_STRING, LARGE = 65536, 256
local LARGE_BYTES, LARGE_LIST = 1048576, 131072 -- in memory, where a list may be compressed, and a stream is dense
local WEIGHED = 250000 -- elements, or nodes of a list or stream, that one call may visit for their sizes
local LARGEST_STREAM = 2097152 -- one entry is read whole, and a field of 2 bytes takes about 40 in a script
local BUDGET = 1000 -- elements and KiB that one call reads before it returns, so that clients do not wait
local LENGTH = {string = 'STRLEN', list = 'LLEN', set = 'SCARD', zset = 'ZCARD', hash = 'HLEN', stream = 'XLEN'}
local call, sha1, spent = redis.call, redis.sha1hex, 0
local field_ttls = redis.REDIS_VERSION_NUM >= 0x070400 or (redis.VALKEY_VERSION_NUM or 0) >= 0x090000

local function text(value)
    if type(value) == 'table' then
        local parts = {}
        for i = 1, #value do parts[i] = text(value[i]) end
        return '[' .. table.concat(parts) .. ']'
    end
    if type(value) == 'number' then return string.format('#%.17g;', value) end
    if not value then return '-' end
    spent = spent + 1 + #value / 1024
    return #value .. ':' .. (#value > 1024 and sha1(value) or value) -- each concatenation makes a copy
end

local function unordered(elements)
    local low, high = 0, 0
    for _, element in ipairs(elements) do
        local digest = sha1(text(element))
        low, high = low + tonumber(digest:sub(1, 8), 16), high + tonumber(digest:sub(9, 16), 16)
    end
    return string.format('%.0f-%.0f', low, high)
end

local function fields(key, names)
    local values, rows = call('HMGET', key, unpack(names)), {}
    local ends = field_ttls and call('HPEXPIRETIME', key, 'FIELDS', #names, unpack(names)) or {}
    for i, name in ipairs(names) do rows[i] = {name, values[i], math.max(ends[i] or -1, -1)} end
    return unordered(rows)
end

local function groups(key)
    local rows = {}
    for i, row in ipairs(call('XINFO', 'GROUPS', key)) do
        local group = {}
        for n = 1, #row, 2 do group[row[n]] = row[n + 1] end
        rows[i] = {group['name'], group['last-delivered-id'], group['pending']}
    end
    return unordered(rows)
end

local piece = {}

function piece.string(key, range)
    local value = call('GETRANGE', key, range[1], range[2])
    spent = spent + #value / 1024
    -- A reader of a HyperLogLog caches its count in the header, on a replica too.
    if tonumber(range[1]) == 0 and value:sub(1, 4) == 'HYLL' then value = value:sub(1, 8) .. value:sub(17) end
    return sha1(value)
end

function piece.list(key, range) return sha1(text(call('LRANGE', key, range[1], range[2]))) end

function piece.zset(key, range)
    local rows = call('ZRANGE', key, range[1], range[2], 'WITHSCORES')
    for i = 2, #rows, 2 do rows[i] = tonumber(rows[i]) + 0 end -- versions print scores differently
    return sha1(text(rows))
end

function piece.stream(key, range)
    local count = tonumber(range[2])
    local entries = call('XRANGE', key, range[1], '+', 'COUNT', count)
    local packed = cmsgpack.pack(entries)
    spent = spent + #packed / 16
    return sha1(packed) .. ' ' .. (#entries == count and entries[count][1] or '-')
end

function piece.set(key, members) return sha1(text(call('SMISMEMBER', key, unpack(members)))) end

piece.hash = fields

local function whole(key, kind)
    if kind == 'set' then return unordered(call('SMEMBERS', key)) end
    if kind == 'hash' then
        local names = call('HKEYS', key)
        return #names > 0 and fields(key, names) or '-'
    end
    if kind == 'stream' then return sha1(text(call('XRANGE', key, '-', '+'))) end
    return piece[kind](key, {0, -1})
end

local function is_large(key, kind, length)
    if kind == 'string' then return length > LARGE_STRING end
    if length > LARGE then return true end
    spent = spent + length / 16
    return call('MEMORY', 'USAGE', key, 'SAMPLES', '0') > ((kind == 'list' or kind == 'stream') and LARGE_LIST or LARGE_BYTES)
end

-- An estimate from some elements would miss a single huge one. A list or stream with more nodes is too large anyway.
local function weight(key)
    local kind = call('TYPE', key).ok
    if not LENGTH[kind] then return 0 end
    if kind ~= 'list' and kind ~= 'stream' and call(LENGTH[kind], key) > WEIGHED then return '?' end
    local bytes = call('MEMORY', 'USAGE', key, 'SAMPLES', WEIGHED)
    return kind == 'stream' and bytes > LARGEST_STREAM and '?' or bytes
end

local function summary(key)
    local kind = call('TYPE', key).ok
    spent = spent + 4
    if kind == 'none' then return kind end
    local head = string.format('%s %.0f ', kind, call('PEXPIRETIME', key))
    if not LENGTH[kind] then return head .. '0 module' end
    local length = call(LENGTH[kind], key)
    local large = is_large(key, kind, length)
    return head .. length .. ' ' .. (large and 'large' or whole(key, kind)) .. (kind == 'stream' and ' ' .. groups(key) or '')
end

local function exists(key)
    spent = spent + 1
    return tostring(call('EXISTS', key))
end

local function or_unreadable(read, ...)
    local readable, line = pcall(read, ...)
    if spent > 4 * BUDGET then collectgarbage() end -- or huge values of several calls would add up
    return readable and line or '?'
end

if ARGV[1] == 'weight' then return or_unreadable(weight, ARGV[2]) end
if piece[ARGV[1]] then return or_unreadable(piece[ARGV[1]], ARGV[2], {unpack(ARGV, 3)}) end
local read, lines = ARGV[1] == 'exists' and exists or summary, {}
for i = 2, #ARGV do
    spent = spent + #ARGV[i] / 1024
    lines[i - 1] = or_unreadable(read, ARGV[i])
    if spent > BUDGET then break end
end
return table.concat(lines, '\n')
