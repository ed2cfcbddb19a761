#!lua flags=no-writes,allow-cross-slot-keys
-- Reads many keys in one call. Their names come and go as one string. batch_digests.py explains arguments and replies.

local LARGE_STRING, LARGE, GROUP = 65536, 256, 50
local LARGE_BYTES, LARGE_LIST = 1048576, 131072 -- in memory, where a list may be compressed
local KEY_COST, COLLECTION_COST, BYTES_PER_COST = 3, 8, 150 -- about microseconds; an element costs 1, or 3 to sort
local LENGTH = {list = 'LLEN', set = 'SCARD', zset = 'ZCARD', hash = 'HLEN'}
local call, sha1, pack, find, sub, concat = redis.call, redis.sha1hex, cmsgpack.pack, string.find, string.sub, table.concat
local field_ttls = redis.REDIS_VERSION_NUM >= 0x070400 or (redis.VALKEY_VERSION_NUM or 0) >= 0x090000
local separator, operation = ARGV[2], {}

local from = 1
local function next_names(most)
    local text, gap, names, n, start = ARGV[3], #separator, {}, 0, from
    while start and n < most do
        local at = find(text, separator, start, true)
        n = n + 1
        names[n], start = sub(text, start, (at or 0) - 1), at and at + gap
    end
    from = start
    return names
end

function operation.scan()
    local cursor, keys, typed = scan_keys(ARGV[3], ARGV[4], ARGV[5] == '1')
    local longest = tonumber(ARGV[6])
    local strings, others, s, o = {}, {}, 0, 0
    for n = 1, #keys do
        local key = keys[n]
        if key == typed[s + 1] then
            s = s + 1; strings[s] = key
        elseif longest == 0 or #key <= longest then
            o = o + 1; others[o] = key
        end
    end
    return {cursor, s > 0 and concat(strings, separator), o > 0 and concat(others, separator), #keys - s - o}
end

function operation.absent()
    local positions = {}
    for position, key in ipairs(next_names(math.huge)) do
        if call('EXISTS', key) == 0 then positions[#positions + 1] = position - 1 end
    end
    return concat(positions, ' ')
end

function operation.count() return call('EXISTS', unpack(next_names(math.huge))) end

local ranks = {}
local function by_rank(a, b) return ranks[a] < ranks[b] end

-- Lua would sort the names themselves by the server's locale.
local function sort(names)
    for n = 1, #names do
        local name = names[n]
        ranks[name] = ranks[name] or tonumber(sub(sha1(name), 1, 13), 16)
    end
    table.sort(names, by_rank)
    return names
end

local elements = {}

function elements.list(key) return call('LRANGE', key, '0', '-1') end

function elements.set(key, sorts)
    local members = call('SMEMBERS', key)
    return sorts and sort(members) or members
end

function elements.zset(key)
    local words = call('ZRANGE', key, '0', '-1', 'WITHSCORES')
    for n = 2, #words, 2 do words[n] = tonumber(words[n]) end -- versions print scores differently
    return words
end

function elements.hash(key, sorts)
    local words, names = call('HGETALL', key), {}
    for n = 2, #words, 2 do names[n / 2] = words[n - 1] end
    if sorts then
        local values = {}
        for n = 2, #words, 2 do values[words[n - 1]] = words[n] end
        for n, name in ipairs(sort(names)) do words[2 * n - 1], words[2 * n] = name, values[name] end
    end
    if field_ttls and #names > 0 then
        local times = call('HPEXPIRETIME', key, 'FIELDS', #names, unpack(names))
        for n = 1, #times do
            if times[n] ~= -1 then words[#words + 1] = {n, times[n]} end
        end
    end
    return words
end

function operation.digests()
    local budget, are_strings, sorts = tonumber(ARGV[4]), ARGV[5] == '1', ARGV[6] == '1'
    local last_byte, element_cost = tostring(LARGE_STRING), sorts and 3 or 1

    -- Each key adds its value and its time to expire. Only the value of a string is a string.
    local function line_of(keys)
        local rows, left_out, modules, read, left = {}, {}, 0, 0, budget
        repeat
            read = read + 1
            local key, value, cost = keys[read], false, KEY_COST
            local kind = are_strings and 'string' or call('TYPE', key).ok
            if kind == 'string' then
                value = call('GETRANGE', key, '0', last_byte)
                cost = cost + #value / BYTES_PER_COST
                if #value > 1024 then value = #value <= LARGE_STRING and {kind, sha1(value)} end
            elseif LENGTH[kind] then
                local length = call(LENGTH[kind], key)
                if length <= LARGE then
                    cost = COLLECTION_COST + length * element_cost
                    if call('MEMORY', 'USAGE', key, 'SAMPLES', '0') <= (kind == 'list' and LARGE_LIST or LARGE_BYTES) then
                        local packed = pack(elements[kind](key, sorts))
                        value = #packed > 1024 and {kind, #packed, sha1(packed)} or {kind, packed}
                        cost = cost + #packed / BYTES_PER_COST
                    end
                end
            elseif kind ~= 'stream' then
                value, modules = {kind}, modules + (kind == 'none' and 0 or 1)
            end
            if not value then left_out[#left_out + 1] = read - 1 end
            rows[2 * read - 1], rows[2 * read] = value, call('PEXPIRETIME', key)
            left = left - cost
        until read == #keys or left <= 0
        budget = left
        return read .. ' ' .. sha1(pack(rows)) .. ' ' .. modules .. ' ' .. concat(left_out, ' ')
    end

    local lines = {}
    while from and budget > 0 do
        local keys = next_names(GROUP)
        local is_readable, line = pcall(line_of, keys)
        if not is_readable then line, budget = #keys .. ' ? 0', 0 end -- its cost is not known
        lines[#lines + 1] = line
    end
    return concat(lines, '\n')
end

if #ARGV[3] > NAME_BYTES / 4 then collectgarbage() end -- the long names of earlier calls
return operation[ARGV[1]]()
