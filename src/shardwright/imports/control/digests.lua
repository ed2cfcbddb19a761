#!lua flags=no-writes,allow-cross-slot-keys
-- What the comparison of an import needs beside key_digests.lua. compare.py explains the replies.

local call, sub, PENDING = redis.call, string.sub, 500
local field_ttls = redis.REDIS_VERSION_NUM >= 0x070400 or (redis.VALKEY_VERSION_NUM or 0) >= 0x090000
local operation = {}

local function named(row)
    local fields = {}
    for n = 1, #row, 2 do fields[row[n]] = row[n + 1] end
    return fields
end

local function sorted_by_name(rows)
    local by_digest, digests = {}, {} -- names are compared by the server's locale; digests have a fixed order
    for n, row in ipairs(rows) do
        local fields = named(row)
        digests[n] = redis.sha1hex(fields.name)
        by_digest[digests[n]] = fields
    end
    table.sort(digests, function(a, b) return tonumber(sub(a, 1, 13), 16) < tonumber(sub(b, 1, 13), 16) end)
    for n, digest in ipairs(digests) do rows[n] = by_digest[digest] end
    return rows
end

local function pending(key, group, start)
    local rows = call('XPENDING', key, group, start, '+', PENDING)
    for n, row in ipairs(rows) do rows[n] = {row[1], row[2], math.min(row[4], 2 ^ 53)} end -- without the idle time
    return redis.sha1hex(cmsgpack.pack(rows)), #rows == PENDING and rows[PENDING][1] or ''
end

-- The digest of some pending entries of a group, and the last ID if more may follow.
function operation.pending() return {pending(ARGV[2], ARGV[3], ARGV[4])} end

-- A stream's last deleted ID; the digest of its other counters, groups and consumers; and then each group that has more
-- pending entries than the digest covers. The counters come with two entries, so ARGV[3] says whether to read them.
function operation.stream()
    local key, long = ARGV[2], {}
    if call('TYPE', key).ok ~= 'stream' then return {''} end
    local stream = {['last-generated-id'] = '', ['entries-added'] = 0, ['max-deleted-entry-id'] = ''}
    if ARGV[3] == '1' then stream = named(call('XINFO', 'STREAM', key)) end
    local rows = {stream['last-generated-id'], stream['entries-added']}
    for _, group in ipairs(sorted_by_name(call('XINFO', 'GROUPS', key))) do
        local digest, more = pending(key, group.name, '-')
        local row = {group.name, math.min(group['entries-read'] or -1, stream['entries-added']), digest}
        for _, consumer in ipairs(sorted_by_name(call('XINFO', 'CONSUMERS', key, group.name))) do
            if consumer.name ~= '' then row[#row + 1] = consumer.name end -- that one stands for XNACK
        end
        rows[#rows + 1] = row
        if more ~= '' then long[#long + 1] = group.name end
    end
    return {stream['max-deleted-entry-id'], redis.sha1hex(cmsgpack.pack(rows)), unpack(long)}
end

-- For each field of a hash: the digest of its value, empty if there is none, and when it expires.
function operation.fields()
    local key, rows = ARGV[2], {}
    for n = 3, #ARGV do
        local value = call('HGET', key, ARGV[n])
        local time = value and field_ttls and call('HPEXPIRETIME', key, 'FIELDS', 1, ARGV[n])[1] or -1
        rows[n - 2] = {value and redis.sha1hex(value) or '', time}
    end
    return rows
end

local heap = collectgarbage('count')
local reply = operation[ARGV[1]]()
if collectgarbage('count') - heap > 4000 then collectgarbage() end -- KiB; huge values of several calls would add up
return reply
