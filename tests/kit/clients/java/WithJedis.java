import java.time.Duration;
import java.util.List;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Collectors;
import redis.clients.jedis.ConnectionPoolConfig;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisCluster;
import redis.clients.jedis.JedisPooled;
import redis.clients.jedis.JedisPubSub;
import redis.clients.jedis.JedisSentineled;
import redis.clients.jedis.JedisShardedPubSub;
import redis.clients.jedis.UnifiedJedis;

class WithJedis {
  static UnifiedJedis connect(Client.Given given, boolean production) {
    var places = given.servers().stream().map(at -> new HostAndPort(at.host(), at.port())).collect(Collectors.toSet());
    var config = DefaultJedisClientConfig.builder().user(given.user()).password(given.password()).ssl(given.tls()).build();
    if (given.client().equals("plain")) return new JedisPooled(places.iterator().next(), config);
    if (given.client().equals("sentinel")) return new JedisSentineled(given.primary_name(), config, places, config);
    if (!production) return new JedisCluster(places, config);
    Duration topologyRefreshPeriod = Duration.ofSeconds(5);
    return new JedisCluster(places, config, new ConnectionPoolConfig(), topologyRefreshPeriod, 5, Duration.ofSeconds(10));
  }

  /** A call that subscribes returns or throws when its subscription has ended. The application then calls it again. */
  static void listen(Runnable subscription) {
    Runnable loop =
        () -> {
          while (true) {
            try {
              subscription.run();
            } catch (RuntimeException error) {
              System.err.println(error);
            }
            LockSupport.parkNanos(1_000_000_000);
          }
        };
    new Thread(loop).start();
  }

  static Client.Call start(Client.Request request) {
    UnifiedJedis client = connect(request.given(), request.production());
    var heard = new ConcurrentHashMap<String, String>();
    switch (request.workload()) {
      case "pubsub":
        listen(() -> client.subscribe(
            new JedisPubSub() {
              public void onMessage(String channel, String message) {
                heard.put(channel, message);
              }
            },
            request.keys().toArray(String[]::new)));
        return (channel, value) -> heard.get(channel);
      case "sharded":
        for (String key : request.keys()) {
          listen(() -> ((JedisCluster) client).ssubscribe(
              new JedisShardedPubSub() {
                public void onSMessage(String channel, String message) {
                  heard.put(channel, message);
                }
              },
              key));
        }
        return (channel, value) -> heard.get(channel);
      case "scripts":
        if (request.production()) return (key, value) -> (String) client.eval(request.script(), List.of(key), List.of(value));
        String digest = client.scriptLoad(request.script());
        return (key, value) -> (String) client.evalsha(digest, List.of(key), List.of(value));
      case "pipelines":
        return (key, value) -> {
          try (var batch = client.pipelined()) {
            var written = batch.set(key, value);
            var reply = batch.get(key);
            batch.sync();
            written.get();
            return reply.get();
          }
        };
      case "transactions":
        return (key, value) -> {
          try (var batch = client.multi()) {
            batch.set(key, value);
            var reply = batch.get(key);
            batch.exec();
            return reply.get();
          }
        };
      case "blocking":
        return (key, value) -> {
          if (!value.isEmpty()) client.lpush(key, value);
          List<String> popped = client.blpop(1, key);
          return popped == null ? "" : popped.get(1);
        };
      default: // Jedis has no option that sends all reads to replicas.
        return (key, value) -> {
          if (request.workload().equals("plain")) client.set(key, value);
          return client.get(key);
        };
    }
  }
}
