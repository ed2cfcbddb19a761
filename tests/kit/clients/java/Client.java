// An application with Jedis or Lettuce. ../__init__.py explains its input and output.
import com.google.gson.Gson;
import io.lettuce.core.ReadFrom;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.cluster.RedisClusterClient;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.masterreplica.MasterReplica;
import java.io.BufferedReader;
import java.io.FileInputStream;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.Arrays;
import java.util.List;
import java.util.function.BiConsumer;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisCluster;
import redis.clients.jedis.JedisSentineled;
import redis.clients.jedis.UnifiedJedis;

public class Client {
  record Server(String host, int port) {}

  record Given(
      String mode, String primary_name, String user, String password, boolean tls, String ca, List<Server> servers) {}

  record Commands(BiConsumer<String, String> set, UnaryOperator<String> get) {}

  public static void main(String[] words) throws Exception {
    Given given = new Gson().fromJson(new InputStreamReader(System.in, StandardCharsets.UTF_8), Given.class);
    if (given.tls) trust(given.ca);
    Commands client = words[0].equals("jedis") ? jedis(given) : lettuce(given, words[1].equals("replica"));
    if (words[1].equals("serve")) serve(client, words[0], words[2]);
    for (String key : Arrays.copyOfRange(words, 2, words.length)) {
      if (words[1].equals("write")) client.set.accept(key, words[0]);
      System.out.println(client.get.apply(key));
    }
    System.exit(0);
  }

  static void serve(Commands client, String library, String pipe) throws Exception {
    var lines = new BufferedReader(new InputStreamReader(new FileInputStream(pipe), StandardCharsets.UTF_8));
    for (String key = lines.readLine(); key != null; key = lines.readLine()) {
      try {
        client.set.accept(key, library);
        System.out.println(client.get.apply(key));
      } catch (RuntimeException error) {
        System.out.println(error.toString().replace('\n', ' '));
      }
    }
    System.exit(0);
  }

  static void trust(String ca) throws Exception {
    KeyStore store = KeyStore.getInstance("JKS");
    store.load(null, null);
    store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(new FileInputStream(ca)));
    Path file = Files.createTempFile("trust", ".jks");
    file.toFile().deleteOnExit();
    try (var stream = Files.newOutputStream(file)) {
      store.store(stream, "public".toCharArray());
    }
    System.setProperty("javax.net.ssl.trustStore", file.toString());
  }

  // Jedis has no option that sends all reads to replicas.
  static Commands jedis(Given given) {
    var places = given.servers.stream().map(at -> new HostAndPort(at.host, at.port)).collect(Collectors.toSet());
    var config = DefaultJedisClientConfig.builder().user(given.user).password(given.password).ssl(given.tls).build();
    UnifiedJedis client =
        given.mode.equals("sentinel")
            ? new JedisSentineled(given.primary_name, config, places, config)
            : new JedisCluster(places, config);
    return new Commands(client::set, client::get);
  }

  static Commands lettuce(Given given, boolean replica) {
    List<RedisURI> places =
        given.servers.stream().map(at -> secured(RedisURI.Builder.redis(at.host, at.port), given).build()).toList();
    if (given.mode.equals("cluster")) {
      var connection = RedisClusterClient.create(places).connect();
      if (replica) connection.setReadFrom(ReadFrom.REPLICA);
      return new Commands(connection.sync()::set, connection.sync()::get);
    }
    var builder = RedisURI.builder().withSentinelMasterId(given.primary_name);
    places.forEach(builder::withSentinel);
    RedisURI uri = secured(builder, given).build();
    if (replica) {
      var connection = MasterReplica.connect(RedisClient.create(), StringCodec.UTF8, uri);
      connection.setReadFrom(ReadFrom.REPLICA);
      return new Commands(connection.sync()::set, connection.sync()::get);
    }
    var commands = RedisClient.create(uri).connect().sync();
    return new Commands(commands::set, commands::get);
  }

  static RedisURI.Builder secured(RedisURI.Builder builder, Given given) {
    return builder.withAuthentication(given.user, given.password).withSsl(given.tls);
  }
}
