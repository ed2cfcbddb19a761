-- Reads keys in a form that another engine can take. source.py explains the arguments and replies.
-- It has no shebang, and gets its keys in ARGV, so that a cluster's node runs it for keys of any slot.

local call, concat, format, min = redis.call, table.concat, string.format, math.min
local LENGTH = {string = 'STRLEN', list = 'LLEN', set = 'SCARD', zset = 'ZCARD', hash = 'HLEN', stream = 'XLEN'}
local WORDS, ELEMENTS = 1000, 2000 -- at most so many arguments in a command, and elements in a page
local SHORT = 1024 -- bytes of a string for which SET is faster than DUMP, which compresses it
local WEIGHED, HEAVIEST = 1000000, 16777216 -- elements, and bytes in memory, of the largest collection for DUMP
local producer_ids = redis.REDIS_VERSION_NUM >= 0x080600
local field_ttls = redis.REDIS_VERSION_NUM >= 0x070400 or (redis.VALKEY_VERSION_NUM or 0) >= 0x090000
local page_bytes, commands = tonumber(ARGV[2]), {}

local function digits(number) return format('%.0f', number) end

local function emit(...) commands[#commands + 1] = {...} end

local function emit_all(name, words)
    for first = 1, #words, WORDS do emit(name, unpack(words, first, min(#words, first + WORDS - 1))) end
end

local function named(row)
    local fields = {}
    for n = 1, #row, 2 do fields[row[n]] = row[n + 1] end
    return fields
end

local function expiry(key)
    local time = call('PEXPIRETIME', key)
    return time < 0 and '0' or digits(min(time, 2 ^ 63 - 1024))
end

-- Whether a collection has at most so many elements and bytes. An estimate from some elements would miss a huge one.
local function is_within(key, kind, elements, bytes)
    return call(LENGTH[kind], key) <= elements and (call('MEMORY', 'USAGE', key, 'SAMPLES', '0') or 0) <= bytes
end

-- Each of these emits the commands for about `count` elements, or fewer if they fill a page. It returns the next cursor,
-- or nothing at the end. A key that `is_small` is read at once.
local page = {}

function page.string(key, cursor, _, length)
    local first = tonumber(cursor)
    emit('APPEND', call('GETRANGE', key, cursor, digits(first + page_bytes - 1)))
    return first + page_bytes < length and digits(first + page_bytes)
end

local function ranged(read, longest, cursor, count, length, is_small)
    if is_small then return false, read('0', '-1') end
    local first, words = tonumber(cursor), {}
    in_steps(count, page_bytes, function(step)
        local bytes = append(words, read(digits(first), digits(first + step - 1)))
        first = first + step
        return step, bytes, first < length
    end, longest)
    return first < length and digits(first), words
end

function page.list(key, cursor, count, length, is_small)
    local function read(first, last) return call('LRANGE', key, first, last) end
    local longest = math.max(STEP, math.floor(length / 10000)) -- each call walks to its first element
    local next_cursor, words = ranged(read, longest, cursor, count, length, is_small)
    emit_all('RPUSH', words)
    return next_cursor
end

function page.zset(key, ...)
    local function read(first, last) return call('ZRANGE', key, first, last, 'WITHSCORES') end
    local cursor, words = ranged(read, STEP, ...)
    for n = 1, #words, 2 do words[n], words[n + 1] = words[n + 1], words[n] end
    emit_all('ZADD', words)
    return cursor
end

local function scanned(whole, scan, key, cursor, count, _, is_small)
    if is_small then return false, call(whole, key) end
    local words = {}
    in_steps(count, page_bytes, function(step)
        local reply = call(scan, key, cursor, 'COUNT', step)
        cursor = reply[1]
        return step, append(words, reply[2]), cursor ~= '0'
    end)
    return cursor ~= '0' and cursor, words
end

function page.set(key, ...)
    local cursor, members = scanned('SMEMBERS', 'SSCAN', key, ...)
    emit_all('SADD', members)
    return cursor
end

local function each_field_ttl(key, words, visit)
    for first = 1, #words, WORDS do
        local names = {}
        for n = first, min(#words, first + WORDS - 1), 2 do names[#names + 1] = words[n] end
        for n, time in ipairs(call('HPEXPIRETIME', key, 'FIELDS', #names, unpack(names))) do
            if time ~= -1 then visit(names[n], time) end
        end
    end
end

function page.hash(key, ...)
    local cursor, words = scanned('HGETALL', 'HSCAN', key, ...)
    emit_all('HSET', words)
    if field_ttls then
        each_field_ttl(key, words, function(name, time)
            if time < 0 then emit('HDEL', name) else emit('HPEXPIREAT', digits(time), 'FIELDS', '1', name) end
        end)
    end
    return cursor
end

local function sortable(id)
    local time, number = id:match('(%d+)-(%d+)')
    return ('0'):rep(20 - #time) .. time .. ('0'):rep(20 - #number) .. number
end

local function begin_stream(key, groups)
    emit('XGROUP', 'CREATE', '', '0', 'MKSTREAM') -- the only way to a stream that never had an entry
    emit('XGROUP', 'DESTROY', '')
    for _, group in ipairs(groups) do
        emit('XGROUP', 'CREATE', group.name, '0')
        for _, consumer in ipairs(call('XINFO', 'CONSUMERS', key, group.name)) do
            emit('XGROUP', 'CREATECONSUMER', group.name, named(consumer).name)
        end
    end
end

local function end_stream(stream, groups)
    local added, deleted = digits(stream['entries-added']), stream['max-deleted-entry-id']
    emit('XSETID', stream['last-generated-id'], 'ENTRIESADDED', added, 'MAXDELETEDID', deleted)
    for _, group in ipairs(groups) do
        local read = digits(group['entries-read'] or -1)
        emit('XGROUP', 'SETID', group.name, group['last-delivered-id'], 'ENTRIESREAD', read)
    end
end

-- The next entries, and the ID of the last one if more may follow.
local function entries_from(key, start, count, newest)
    local entries, last = {}, false
    in_steps(count, page_bytes, function(step)
        local rows, bytes = call('XRANGE', key, last and '(' .. last or start, '+', 'COUNT', step), 0
        for _, row in ipairs(rows) do
            entries[#entries + 1] = row
            for _, word in ipairs(row[2]) do bytes = bytes + #word + 8 end
        end
        last = #rows == step and rows[step][1] ~= newest and rows[step][1]
        return step, bytes, last
    end)
    return entries, last
end

-- A page covers a range of IDs: the entries, and what is pending in each group. An ID may be pending although its entry
-- was deleted or trimmed. XCLAIM needs an entry, so it gets a stand-in, which is removed in the same way.
function page.stream(key, cursor, count)
    local start = cursor == '0' and '-' or '(' .. cursor
    local stream, groups = named(call('XINFO', 'STREAM', key)), call('XINFO', 'GROUPS', key)
    for n = 1, #groups do groups[n] = named(groups[n]) end
    if cursor == '0' then begin_stream(key, groups) end

    local entries, last = entries_from(key, start, count, stream['last-entry'] and stream['last-entry'][1])
    local function end_within(rows)
        if #rows > count and (not last or sortable(rows[count][1]) < sortable(last)) then last = rows[count][1] end
    end
    for _, group in ipairs(groups) do
        group.rows = group.pending > 0 and call('XPENDING', key, group.name, start, last or '+', count + 1) or {}
        end_within(group.rows)
    end
    local limit = last and sortable(last)
    local function is_covered(id) return not limit or sortable(id) <= limit end

    local ids, fields, claims, stand_ins = {}, {}, {}, {}
    for _, entry in ipairs(entries) do
        if is_covered(entry[1]) then ids[#ids + 1], fields[entry[1]] = entry[1], entry[2] end
    end
    local clock = call('TIME')
    local now = clock[1] * 1000 + math.floor(clock[2] / 1000)
    for _, group in ipairs(groups) do
        for _, row in ipairs(group.rows) do
            local id, consumer, idle, deliveries = unpack(row)
            if is_covered(id) then
                if not fields[id] then ids[#ids + 1], stand_ins[#stand_ins + 1], fields[id] = id, id, {'', ''} end
                local time, tries = digits(idle < 0 and 0 or math.max(0, now - idle)), digits(min(deliveries, 2 ^ 53))
                claims[#claims + 1] = {'XCLAIM', group.name, consumer, '0', id, 'TIME', time, 'RETRYCOUNT', tries, 'FORCE', 'JUSTID'}
            end
        end
    end
    if #stand_ins > 0 then table.sort(ids, function(a, b) return sortable(a) < sortable(b) end) end
    for _, id in ipairs(ids) do emit('XADD', id, unpack(fields[id])) end
    for _, claim in ipairs(claims) do emit(unpack(claim)) end

    local first, trimmed = stream['first-entry'] and stream['first-entry'][1], false
    for _, id in ipairs(stand_ins) do
        if first and sortable(id) > sortable(first) then emit('XDEL', id) else trimmed = true end
    end
    if trimmed then emit('XTRIM', first and 'MINID' or 'MAXLEN', first or '0') end
    if not last then end_stream(stream, groups) end
    return last
end

local function read_page(key, kind, cursor)
    local length, count = call(LENGTH[kind], key), 1
    if kind ~= 'string' then
        local bytes, elements = call('MEMORY', 'USAGE', key) or 1, length + 1
        for _, group in ipairs(kind == 'stream' and call('XINFO', 'GROUPS', key) or {}) do
            elements = elements + named(group).pending
        end
        count = math.max(1, min(ELEMENTS, math.floor(page_bytes * elements / bytes)))
    end
    commands = {}
    local is_small = cursor == '0' and kind ~= 'string' and is_within(key, kind, count, page_bytes)
    cursor = page[kind](key, cursor, count, length, is_small)
    return cursor, cmsgpack.pack(commands), length
end

-- The next cursor, the keys, and the set of those that are known to be strings.
local function listed(cursor, count)
    if #ARGV > 7 then return cursor, {unpack(ARGV, 8)}, {} end
    local next_cursor, keys, typed = scan_keys(cursor, count, true)
    local strings = {}
    for _, key in ipairs(typed) do strings[key] = true end
    return next_cursor, keys, strings
end

local operation = {}

function operation.page()
    local key, cursor = ARGV[3], ARGV[4]
    local kind = call('TYPE', key).ok
    if not page[kind] or (cursor ~= '0' and kind ~= ARGV[5]) then return {kind, 0, '0', '', ''} end
    local next_cursor, packed, length = read_page(key, kind, cursor)
    return {kind, length, expiry(key), next_cursor or '', packed}
end

function operation.rows()
    local separator, most, dump_bytes = ARGV[5], tonumber(ARGV[6]), tonumber(ARGV[7])
    local string_bytes = dump_bytes > 0 and min(SHORT, page_bytes) or page_bytes
    local last_byte = digits(string_bytes)
    local cursor, keys, strings = listed(ARGV[3], ARGV[4])

    local function value_of(key)
        local kind = strings[key] and 'string' or call('TYPE', key).ok
        if kind == 'string' then
            local value = call('GETRANGE', key, '0', last_byte)
            if #value <= string_bytes then return 's', value end
            if dump_bytes == 0 or call('STRLEN', key) > page_bytes then return 'l', '' end
        end
        local is_collection = LENGTH[kind] and kind ~= 'string'
        local dumps = dump_bytes > 0 and (not is_collection or is_within(key, kind, WEIGHED, HEAVIEST))
        local dump = dumps and call('DUMP', key)
        if dump and #dump <= dump_bytes then return 'd', dump end
        if kind == 'string' then return 'l', '' end
        if kind == 'none' then return 'x', '' end
        if not page[kind] then return 'd', dump or call('DUMP', key) end
        local more, packed = read_page(key, kind, '0')
        if more then return 'l', '' end
        return 'c', packed
    end

    local rows, parts, left, size, n = {}, {}, {}, 0, 0
    local function flush() -- Lua is slow to build long strings
        if n > 0 then parts[#parts + 1], n = concat(rows, separator, 1, n), 0 end
    end
    for _, key in ipairs(keys) do
        if size > most then
            left[#left + 1] = key
        else
            local expires = expiry(key)
            local form, value = value_of(key)
            rows[n + 1], rows[n + 2], rows[n + 3], rows[n + 4] = key, expires, form, value
            n, size = n + 4, size + #key + (form == 'l' and page_bytes or #value)
            if #value > 2000 then
                n = n - 1
                flush()
                parts[#parts + 1] = value
            elseif n >= 160 then
                flush()
            end
        end
    end
    flush()
    return {cursor, left, parts}
end

local function has_field_ttl(key)
    local cursor, found = '0', false
    repeat
        local words
        cursor, words = scanned('HGETALL', 'HSCAN', key, cursor, 500)
        each_field_ttl(key, words, function(_, time) found = found or time > 0 end)
    until found or not cursor
    return found
end

function operation.survey()
    local separator, weighs, finds_ttls = ARGV[5], ARGV[6] == '1', ARGV[7] == '1'
    local cursor, keys, strings = listed(ARGV[3], ARGV[4])
    local sizes, notable = {}, {}
    for n, key in ipairs(keys) do
        local kind, trait = strings[key] and 'string' or call('TYPE', key).ok, false
        if not page[kind] then
            trait = kind ~= 'none' and kind
        elseif finds_ttls and kind == 'hash' then
            trait = has_field_ttl(key) and 'field ttls'
        elseif producer_ids and kind == 'stream' then
            trait = (named(call('XINFO', 'STREAM', key))['iids-tracked'] or 0) > 0 and 'producer ids'
        end
        if trait then notable[#notable + 1] = {key, trait} end
        if weighs then sizes[n] = call('MEMORY', 'USAGE', key, 'SAMPLES', WEIGHED) or 0 end
    end
    return {cursor, #keys > 0 and concat(keys, separator), concat(sizes, ' '), notable}
end

local heap = collectgarbage('count')
local reply = operation[ARGV[1]]()
if collectgarbage('count') - heap > 4000 then collectgarbage() end -- KiB; huge values of several calls would add up
return reply
