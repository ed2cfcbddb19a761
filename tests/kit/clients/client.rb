# An application with redis-client, as Sidekiq uses it. __init__.py explains its input and output.
require "json"
require "redis-client"
require "redis_cluster_client"

def connect(given, replica, **options)
  places = given["servers"].map { |server| { host: server["host"], port: server["port"] } }
  options.update(username: given["user"], password: given["password"])
  options.update(ssl: true, ssl_params: { ca_file: given["ca"] }) if given["tls"]
  case given["client"]
  when "plain"
    RedisClient.config(**places.first, **options).new_client
  when "sentinel"
    options[:role] = :replica if replica
    login = { sentinel_username: given["user"], sentinel_password: given["password"] }
    RedisClient.sentinel(name: given["primary_name"], sentinels: places, **login, **options).new_client
  else
    options[:replica] = true if replica
    RedisClient.cluster(nodes: places, **options).new_client
  end
end

# The library leaves it to the application to subscribe again after an error.
def subscribe(client, channels, command)
  heard = {}
  Thread.new do
    subscriber = client.pubsub
    channels.each { |channel| subscriber.call(command, channel) }
    loop do
      kind, channel, message = event = subscriber.next_event(5)
      raise event if event.is_a?(Exception)

      heard[channel] = message if %w[message smessage].include?(kind)
    end
  rescue StandardError => e
    warn e.inspect
    subscriber&.close
    sleep 1
    retry
  end
  ->(channel, _) { heard[channel] }
end

# Connect, and return the function that makes one call of the workload.
def start(request)
  workload = request["workload"]
  client = connect(request["given"], workload == "replicas")
  case workload
  when "pubsub" then subscribe(client, request["keys"], "SUBSCRIBE")
  when "sharded" then subscribe(client, request["keys"], "SSUBSCRIBE")
  when "replicas" then ->(key, _) { client.call("GET", key) }
  when "plain" then ->(key, value) { client.call("SET", key, value) && client.call("GET", key) }
  when "scripts"
    script = request["production"] ? ["EVAL", request["script"]] : ["EVALSHA", client.call("SCRIPT", "LOAD", request["script"])]
    ->(key, value) { client.call(*script, 1, key, value) }
  when "blocking"
    lambda do |key, value|
      client.call("LPUSH", key, value) unless value.empty?
      client.blocking_call(2, "BLPOP", key, 1)&.last
    end
  else
    lambda do |key, value|
      replies = client.public_send(workload == "transactions" ? :multi : :pipelined) do |batch|
        batch.call("SET", key, value)
        batch.call("GET", key)
      end
      replies.last
    end
  end
end

def serve
  calls = {}
  $stdout.sync = true
  $stdin.each_line do |line|
    Thread.new(JSON.parse(line.force_encoding("UTF-8"))) do |request|
      name = request["name"]
      call = calls[name] ||= start(request)
      values = request["keys"].zip(request["values"]).map { |key, value| call.call(key, value) }
      $stdout.write("#{JSON.generate(name: name, values: values)}\n")
    rescue StandardError => e
      $stdout.write("#{JSON.generate(name: name, error: "#{e.class}: #{e.message}".scrub)}\n")
    end
  end
end

library, verb, *keys = ARGV
if verb == "serve"
  serve
else
  # The default of 1 s is too short for a busy machine, if no call may fail.
  client = connect(JSON.parse($stdin.read.force_encoding("UTF-8")), verb == "replica", timeout: 30)
  keys.each do |key|
    client.call("SET", key, library) if verb == "write"
    puts client.call("GET", key)
  end
  client.close
end
