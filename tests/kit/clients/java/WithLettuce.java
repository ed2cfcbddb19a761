import io.lettuce.core.ReadFrom;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.api.StatefulRedisConnection;
import io.lettuce.core.api.sync.RedisCommands;
import io.lettuce.core.cluster.ClusterClientOptions;
import io.lettuce.core.cluster.ClusterTopologyRefreshOptions;
import io.lettuce.core.cluster.RedisClusterClient;
import io.lettuce.core.cluster.api.async.RedisClusterAsyncCommands;
import io.lettuce.core.cluster.api.sync.RedisClusterCommands;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.masterreplica.MasterReplica;
import io.lettuce.core.pubsub.RedisPubSubAdapter;
import io.lettuce.core.pubsub.StatefulRedisPubSubConnection;
import io.lettuce.core.resource.ClientResources;
import java.util.List;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;

class WithLettuce {
  /** The threads of all clients. */
  static final ClientResources THREADS = ClientResources.create();

  static RedisURI.Builder secured(RedisURI.Builder builder, Client.Given given) {
    return builder.withAuthentication(given.user(), given.password()).withSsl(given.tls());
  }

  static Client.Call start(Client.Request request) {
    Client.Given given = request.given();
    List<RedisURI> places =
        given.servers().stream().map(at -> secured(RedisURI.Builder.redis(at.host(), at.port()), given).build()).toList();
    boolean subscribes = List.of("pubsub", "sharded").contains(request.workload());
    boolean replica = request.workload().equals("replicas");
    if (given.client().equals("cluster")) {
      var client = RedisClusterClient.create(THREADS, places);
      if (request.production()) {
        var refresh = ClusterTopologyRefreshOptions.builder().enableAllAdaptiveRefreshTriggers().enablePeriodicRefresh().build();
        client.setOptions(ClusterClientOptions.builder().topologyRefreshOptions(refresh).build());
      }
      if (subscribes) return subscribe(client.connectPubSub(), request);
      var connection = client.connect();
      if (replica) connection.setReadFrom(ReadFrom.REPLICA);
      return call(connection.sync(), connection.async(), request);
    }
    RedisURI uri = places.get(0);
    if (given.client().equals("sentinel")) {
      var builder = RedisURI.builder().withSentinelMasterId(given.primary_name());
      places.forEach(builder::withSentinel);
      uri = secured(builder, given).build();
    }
    var client = RedisClient.create(THREADS, uri);
    if (subscribes) return subscribe(client.connectPubSub(), request);
    if (replica) {
      var connection = MasterReplica.connect(client, StringCodec.UTF8, uri);
      connection.setReadFrom(ReadFrom.REPLICA);
      return call(connection.sync(), connection.async(), request);
    }
    StatefulRedisConnection<String, String> connection = client.connect();
    if (request.workload().equals("transactions")) return (key, value) -> transact(connection, key, value);
    return call(connection.sync(), connection.async(), request);
  }

  static Client.Call subscribe(StatefulRedisPubSubConnection<String, String> connection, Client.Request request) {
    var heard = new ConcurrentHashMap<String, String>();
    connection.addListener(
        new RedisPubSubAdapter<>() {
          public void message(String channel, String message) {
            heard.put(channel, message);
          }

          public void smessage(String channel, String message) {
            heard.put(channel, message);
          }
        });
    for (String channel : request.keys()) {
      if (request.workload().equals("sharded")) connection.sync().ssubscribe(channel);
      else connection.sync().subscribe(channel);
    }
    return (channel, value) -> heard.get(channel);
  }

  static String transact(StatefulRedisConnection<String, String> connection, String key, String value) {
    RedisCommands<String, String> commands = connection.sync();
    if (connection.isMulti()) commands.discard(); // the last one has failed halfway
    commands.multi();
    commands.set(key, value);
    commands.get(key);
    return commands.exec().get(1);
  }

  static Client.Call call(
      RedisClusterCommands<String, String> sync, RedisClusterAsyncCommands<String, String> async, Client.Request request) {
    switch (request.workload()) {
      case "scripts":
        if (request.production()) {
          return (key, value) -> sync.eval(request.script(), ScriptOutputType.VALUE, new String[] {key}, value);
        }
        String digest = sync.scriptLoad(request.script());
        return (key, value) -> sync.evalsha(digest, ScriptOutputType.VALUE, new String[] {key}, value);
      case "pipelines":
        return (key, value) -> {
          var written = async.set(key, value);
          var reply = async.get(key);
          written.get(1, TimeUnit.MINUTES);
          return reply.get(1, TimeUnit.MINUTES);
        };
      case "blocking":
        return (key, value) -> {
          if (!value.isEmpty()) sync.lpush(key, value);
          var popped = sync.blpop(1, key);
          return popped == null ? "" : popped.getValue();
        };
      default:
        return (key, value) -> {
          if (request.workload().equals("plain")) sync.set(key, value);
          return sync.get(key);
        };
    }
  }
}
