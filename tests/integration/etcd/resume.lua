-- Puts a key 200 times. After each put, a new watch resumes after the last event, and prints a value.
local json = require("cjson")

local function post(path, request)
    local socket, body = ngx.socket.tcp(), json.encode(request)
    socket:settimeout(10000)
    assert(socket:connect("127.0.0.1", tonumber(ngx.var.arg_port)))
    assert(socket:send({
        "POST /v3/", path, " HTTP/1.0\r\nHost: localhost\r\nContent-Length: ", #body, "\r\n\r\n", body,
    }))
    assert(socket:receiveuntil("\r\n\r\n")())
    return socket
end

local key = ngx.encode_base64("route")
local seen = tonumber(json.decode(post("kv/range", {key = key}):receive("*a")).header.revision)
for number = 1, 200 do
    post("kv/put", {key = key, value = ngx.encode_base64(number)}):receive("*a")
    local watch = post("watch", {create_request = {key = key, start_revision = seen + 1}})
    assert(json.decode(assert(watch:receive())).result.created)
    local result = json.decode(assert(watch:receive())).result
    for _, event in ipairs(result.events) do
        ngx.say(ngx.decode_base64(event.kv.value))
    end
    seen = tonumber(result.header.revision)
    watch:close()
end
