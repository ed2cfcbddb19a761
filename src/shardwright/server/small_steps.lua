-- No command tells the size of a name or an element before it is read, and a script needs several times what it reads.
-- So a script reads a few at a time, and stops at a number of bytes.

local STEP, NAME_BYTES = 16, 1048576

-- Calls `read(step)` until it has about `count` items or `budget` bytes. It returns its items and bytes, and if more follow.
local function in_steps(count, budget, read, longest)
    local step = 1
    repeat
        local items, bytes, has_more = read(step)
        count, budget = count - math.max(1, items), budget - bytes
        if bytes > NAME_BYTES / 4 then collectgarbage() end -- or those of several calls would add up
        step = math.max(1, math.min(2 * step, longest or STEP, count, math.floor(budget * step / (bytes + 1))))
    until not has_more or count <= 0 or budget <= 0
end

-- Appends strings to a list, and returns their bytes.
local function append(list, words)
    local bytes, last = 0, #list
    for n = 1, #words do list[last + n], bytes = words[n], bytes + #words[n] end
    return bytes
end

-- Like SCAN. The third result has those of the keys that are strings, if it `finds_strings`: that costs less than TYPE.
local function scan_keys(cursor, count, finds_strings)
    local keys, strings = {}, {}
    in_steps(tonumber(count), NAME_BYTES, function(step)
        local page = redis.call('SCAN', cursor, 'COUNT', step)
        local bytes = append(keys, page[2])
        if finds_strings and bytes < NAME_BYTES / 16 then
            append(strings, redis.call('SCAN', cursor, 'COUNT', step, 'TYPE', 'string')[2])
        end
        cursor = page[1]
        return #page[2], bytes, cursor ~= '0'
    end)
    return cursor, keys, strings
end
