# An application with redis-client, as Sidekiq uses it. __init__.py explains its input and output.
require "json"
require "redis-client"
require "redis_cluster_client"

library, verb, *keys = ARGV
given = JSON.parse($stdin.read.force_encoding("UTF-8"))
places = given["servers"].map { |server| { host: server["host"], port: server["port"] } }
options = { username: given["user"], password: given["password"] }
options.update(ssl: true, ssl_params: { ca_file: given["ca"] }) if given["tls"]

config =
  if given["mode"] == "sentinel"
    options[:role] = :replica if verb == "replica"
    RedisClient.sentinel(
      name: given["primary_name"],
      sentinels: places,
      sentinel_username: given["user"],
      sentinel_password: given["password"],
      timeout: 30, # the default of 1 s is too short for a busy machine
      **options
    )
  else
    options[:replica] = true if verb == "replica"
    RedisClient.cluster(nodes: places, timeout: 30, **options)
  end

client = config.new_client
keys.each do |key|
  client.call("SET", key, library) if verb == "write"
  puts client.call("GET", key)
end
client.close
